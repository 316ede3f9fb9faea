package containerd

import (
	"os"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/containerd/runtimespec"
)

// timeZoneMounts returns the mount of a file with the node's time zone. Many machines lack /etc/timezone, or have a
// directory there that Docker made. The task then keeps the file of its image.
func timeZoneMounts(m *v1.Mount) []specs.Mount {
	if info, err := os.Stat(m.HostPath); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	return []specs.Mount{runtimespec.BindHostPath(resolveExisting(m.HostPath), m.Target(), true)}
}
