package v1

import (
	"strings"

	"warren.io/warren/apis/meta"
)

// AnnotationSharedNetworkNode on a Task is the node on which it has to run, since tasks of another service share a network namespace with it.
const AnnotationSharedNetworkNode = "warren.io/shared-network-node"

// AnnotationCreateHostPaths on a Service and its tasks lists host paths, one on each line, that a node creates as directories if they are
// missing. It is not a field of the mounts, so adding it replaces no tasks.
const AnnotationCreateHostPaths = "mounts.warren.io/create-host-paths"

// HostPathsToCreate returns the paths in AnnotationCreateHostPaths.
func HostPathsToCreate(t *Task) []string {
	if text := strings.TrimSpace(t.Metadata.Annotations[AnnotationCreateHostPaths]); text != "" {
		return strings.Split(text, "\n")
	}
	return nil
}

// checkNamespace reports fields that contradict internal or networkOf.
func (s *ServiceSpec) checkNamespace(p *meta.Problems, at string) {
	s.checkIPCAndPID(p, at)
	s.checkLAN(p, at+".lan")
	if s.Internal && s.HostNetwork {
		p.Add(at+".internal", "cannot be enforced with hostNetwork, where tasks are in the network of their node; leave one of them out")
	}
	for i := range s.Ports {
		if s.Internal && s.Ports[i].Publish != "" {
			p.Add(at+".ports"+index(i)+".publish", "has no effect with internal, where tasks cannot answer clients outside; leave one of them out")
		}
	}
	if s.NetworkOf == "" {
		return
	}
	if why := meta.CheckName(s.NetworkOf); why != "" {
		p.Add(at+".networkOf", "%s; it is the name of a service", why)
	}
	if s.Mode == Global {
		p.Add(at+".networkOf", "cannot be used with mode Global; make the program a sidecar of %s", s.NetworkOf)
	}
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"hostNetwork", s.HostNetwork}, {"internal", s.Internal}, {"networks", len(s.Networks) > 0}, {"ports", len(s.Ports) > 0},
		{"extraHosts", len(s.ExtraHosts) > 0}, {"dns", s.DNS.String() != ""},
	} {
		if f.set {
			p.Add(at+"."+f.name, "has no effect with networkOf; write it in service %s", s.NetworkOf)
		}
	}
}
