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

// warnOfMovingWriter warns of a service that may leave its data behind. As little as replicas: 1 lets it move.
func (c *serviceConverter) warnOfMovingWriter() {
	d, paths := c.in.Deploy, c.spec.DataPaths()
	mayMove := mode(d) == v1.ComposeSwarm && c.spec.Mode != v1.Global && len(d.Placement.Constraints) == 0
	if mayMove && len(paths) > 0 {
		c.warn(at("services", c.in.Name, "deploy"), "lets the service move to a node without its data in %s, as in a swarm; "+
			"unless all nodes share that, add a constraint like node.hostname == NAME", strings.Join(paths, ", "))
	}
}
