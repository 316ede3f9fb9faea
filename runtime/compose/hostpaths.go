package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

// createHostPaths marks the host paths of a service that Docker creates if they are missing: those of the short syntax, and those with
// create_host_path.
func (c *serviceConverter) createHostPaths(o *v1.Service) {
	var paths []string
	for _, m := range c.in.Volumes {
		mounted := slices.ContainsFunc(c.spec.Mounts, func(x v1.Mount) bool {
			return x.HostPath != "" && x.HostPath == m.Source && !x.ReadsTimeZone()
		})
		if m.Type == types.VolumeTypeBind && m.Bind != nil && bool(m.Bind.CreateHostPath) && mounted && !slices.Contains(paths, m.Source) {
			paths = append(paths, m.Source)
		}
	}
	o.Metadata.Annotate(v1.AnnotationCreateHostPaths, strings.Join(paths, "\n"))
}
