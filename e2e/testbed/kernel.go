package testbed

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// IgnoresSoftLimit reports whether the kernel accepts memory.soft_limit_in_bytes of cgroup v1 and forgets it, as Linux 7.3 does. Then only the
// OCI configuration of a task shows its reservation.
func IgnoresSoftLimit(t testing.TB) bool {
	t.Helper()
	group, err := os.MkdirTemp("/sys/fs/cgroup/memory", "probe-")
	if errors.Is(err, fs.ErrNotExist) { // cgroup v2
		return false
	}
	if err != nil {
		t.Fatal(err)
	}
	const limit = "16777216"
	file := filepath.Join(group, "memory.soft_limit_in_bytes")
	written := os.WriteFile(file, []byte(limit), 0o600)
	data, err := os.ReadFile(file)
	if err := errors.Join(written, err, os.Remove(group)); err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(data)) != limit
}
