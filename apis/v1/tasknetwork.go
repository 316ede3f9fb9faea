package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// AnnotationSharedNetworkNode on a Task is the node on which it has to run, since tasks of another service share a network namespace with it.
const AnnotationSharedNetworkNode = "warren.io/shared-network-node"

// AnnotationCreateHostPaths on a Service lists host paths, one on each line, that a node creates as directories if they are missing.
// It is not a field of the mounts: managers of earlier releases accept it, and adding it replaces no tasks.
const AnnotationCreateHostPaths = "warren.io/create-host-paths"

// HostPathsToCreate returns the paths in AnnotationCreateHostPaths.
func HostPathsToCreate(s *Service) []string {
	if text := strings.TrimSpace(s.Metadata.Annotations[AnnotationCreateHostPaths]); text != "" {
		return strings.Split(text, "\n")
	}
	return nil
}

// DependencyStatus is what the reconciler knows about the dependencies of a service that have restart or optional.
type DependencyStatus struct {
	// Versions identify the last completed update of each dependency with restart, by service.
	Versions map[string]string `json:"versions,omitempty"`
	// RestartUpTo is the number in the name of the newest task that is older than such an update. Tasks up to it are replaced.
	RestartUpTo int64 `json:"restartUpTo,omitempty"`
	// Failed are the optional dependencies that tasks do not wait for, since they have failed.
	Failed []string `json:"failed,omitempty"`
}

// FailedDependencies returns the optional dependencies of a service that have failed.
func FailedDependencies(s *Service) []string {
	if s.Status.Dependencies == nil {
		return nil
	}
	return s.Status.Dependencies.Failed
}

// Followed returns the services whose changes have an effect on the existing tasks of this one.
func (s *ServiceSpec) Followed() (names []string) {
	for _, d := range s.DependsOn {
		if d.Restart || d.Optional {
			names = append(names, d.Service)
		}
	}
	if s.NetworkOf != "" && !slices.Contains(names, s.NetworkOf) {
		names = append(names, s.NetworkOf)
	}
	return names
}

// checkNamespace reports fields that contradict internal or networkOf.
func (s *ServiceSpec) checkNamespace(p *meta.Problems, at string) {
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
