package projects

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// rawSockets lets a task forge its address, by which networks tell tasks apart.
const rawSockets = "NET_RAW"

// AnnotationNetworkPolicies marks a workload whose networks were made from NetworkPolicies of Kubernetes. Nobody has
// asked for default among those: it stands for the network that the workload would have without them.
const AnnotationNetworkPolicies = "kubernetes.warren.io/network-policies"

// Complete gives a manifest what the server has added to the stored object for a limited user. Otherwise each apply
// would show a change, and that of an admin would take the workload out of its project's network.
func Complete(stored, manifest meta.Object) {
	if stored.Meta().Annotations[v1.AnnotationLimited] != "" && Recorded(stored) != "" {
		complete(manifest, Recorded(stored))
	}
}

// complete replaces the defaults of a workload that reach beyond its project.
func complete(o meta.Object, project string) {
	t := v1.TemplateOf(o)
	if t == nil {
		return
	}
	for _, c := range capabilitiesOf(t) {
		if getsRawSockets(*c) {
			c.Drop = append(slices.Clone(c.Drop), rawSockets)
		}
	}
	j, isJob := o.(*v1.Job)
	isDebug := isJob && j.Spec.Debug != nil
	if t.HostNetwork || t.NetworkOf != "" || isDebug {
		return
	}
	if networks := fieldsOf(o).networks; len(*networks) == 0 {
		*networks = []string{project + "-default"}
	} else if i := slices.Index(*networks, v1.DefaultNetwork); i >= 0 && o.Meta().Annotations[AnnotationNetworkPolicies] != "" {
		*networks = slices.Concat((*networks)[:i], []string{project + "-default"}, (*networks)[i+1:])
	}
	if len(t.DNS.Searches) == 0 { // so that the tasks find the aliases
		t.DNS.Searches = []string{project + ".warren"}
	}
	if s, ok := o.(*v1.Service); ok {
		stack := project
		if IsNamedAfter(Declared(s), project) { // its tasks search that domain, and the team's other stacks may have the same aliases
			stack = Declared(s)
		}
		s.Spec.Aliases, s.Spec.TaskAliases = inDomain(s.Spec.Aliases, project, stack), inDomain(s.Spec.TaskAliases, project, stack)
	}
}

func inDomain(aliases []string, project, stack string) (out []string) {
	for _, a := range aliases {
		if a = strings.TrimSuffix(strings.TrimSuffix(a, "."+stack), "."+project) + "." + stack; !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// capabilitiesOf leaves out the containers that take over what the task drops.
func capabilitiesOf(t *v1.TaskTemplate) []*v1.Capabilities {
	if t.Privileged {
		return nil
	}
	all := []*v1.Capabilities{&t.Capabilities}
	for _, containers := range [][]v1.Container{t.InitContainers, t.Sidecars} {
		for i := range containers {
			if c := &containers[i].Capabilities; len(c.Add)+len(c.Drop) > 0 {
				all = append(all, c)
			}
		}
	}
	return all
}

// getsRawSockets reports whether a container has NET_RAW without having asked for it.
func getsRawSockets(c v1.Capabilities) bool {
	decides := func(name string) bool {
		name = strings.TrimPrefix(name, "CAP_")
		return name == rawSockets || name == v1.AllCapabilities
	}
	return !slices.ContainsFunc(slices.Concat(c.Add, c.Drop), decides)
}
