package loader

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// keepOnBridge is for a service that is only on macvlan networks, which release 0.2.4 treated as one on the bridge, too.
// It keeps as much of that as must not change yet. earlier is the service with its published ports.
func (r *Result) keepOnBridge(
	d manifest.Document, earlier *v1.Service, c clusterState, submitted []meta.Object,
) (warnings []manifest.Problem) {
	now := d.Object.(*v1.Service)
	stored, unasked := c.services[now.Key()], serviceIn(submitted, now.Key())
	warn := func(what, until string) {
		warnings = append(warnings, problem(d.File, d.Line, "unlike in Docker, service %s %s until %s: warrenctl help upgrade",
			now.Metadata.Name, what, until))
	}
	const saved = "a file is saved again"

	var until string
	old := slices.IndexFunc(c.nodes, func(n *v1.Node) bool { return v1.Lacks(n, v1.FeatureExclusiveLAN) })
	switch {
	case !isExclusive(now):
	case unasked != nil && !isExclusive(unasked):
		until = saved
	case old >= 0 && !isExclusive(stored):
		until = "it is applied again after the upgrade of node " + c.nodes[old].Metadata.Name
	}
	if until != "" {
		for i := range now.Spec.LAN {
			now.Spec.LAN[i].Exclusive = false
		}
		warn("can connect to its node and through it", until)
	}

	switch {
	case publishes(now) || !publishes(earlier):
		return warnings
	case publishes(stored) && len(now.Spec.LAN) == 0: // its clients have no other way to it
		until = "it has an address on the LAN"
	case publishes(unasked):
		until = saved
	default:
		return warnings
	}
	now.Spec.Ports, now.Spec.NodePorts = earlier.Spec.Ports, earlier.Spec.NodePorts
	for _, project := range r.input.correctedProjects {
		file, line := project.PlaceOfField(now.Metadata.Name, "ports")
		r.Warnings = slices.DeleteFunc(r.Warnings, func(w manifest.Problem) bool {
			return w.File == file && w.Line == line && strings.HasSuffix(w.Path, ".ports")
		})
	}
	warn("keeps its published ports", until)
	return warnings
}

func isExclusive(s *v1.Service) bool {
	return s != nil && slices.ContainsFunc(s.Spec.LAN, func(l v1.LANInterface) bool { return l.Exclusive })
}

func publishes(s *v1.Service) bool { return s != nil && len(s.Spec.Published()) > 0 }

// serviceIn returns the service with a key, or nil.
func serviceIn(all []meta.Object, key meta.Key) *v1.Service {
	for _, o := range all {
		if s, ok := o.(*v1.Service); ok && s.Key() == key {
			return s
		}
	}
	return nil
}
