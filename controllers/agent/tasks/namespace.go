package tasks

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// networkOwner returns the task whose network namespace t shares, or nil if there is none on this node.
func networkOwner(t *v1.Task, all []*v1.Task) *v1.Task {
	if t.Spec.NetworkTask == "" {
		return nil
	}
	if i := slices.IndexFunc(all, func(x *v1.Task) bool { return x.Metadata.Name == t.Spec.NetworkTask }); i >= 0 {
		return all[i]
	}
	return nil
}

// waitForNetworkOwner keeps a task from starting while the one whose network namespace it shares does not run. That one may set the
// namespace up, as a VPN client does.
func (d *decision) waitForNetworkOwner(t *v1.Task, s *host.State, all []*v1.Task, seen []host.State) {
	if t.Spec.NetworkOf == "" || !d.wanted || d.status.Phase.Terminal() || d.want.Attempt <= attemptOf(s) {
		return
	}
	if owner := networkOwner(t, all); owner != nil && owner.Metadata.Deleted.IsZero() {
		if o := stateOf(owner, seen); o != nil && o.Phase == host.Running {
			d.clearPrepared()
			return
		}
	}
	d.hold(s, v1.ReasonDependency, "waits until task "+t.Spec.NetworkTask+" runs, whose network it shares")
}

// joinNetwork puts the containers of a task into the network namespace of another one, with its settings.
func joinNetwork(t *v1.Task, all []*v1.Task, containers []host.Task) {
	if t.Spec.NetworkOf == "" {
		return
	}
	owner := networkOwner(t, all)
	for i := range containers {
		c := &containers[i]
		c.NetworkOf = t.Spec.NetworkTask
		if owner == nil { // the task is about to be replaced
			continue
		}
		own, of := &c.Template, &owner.Spec
		own.ExtraHosts, own.DNS = of.ExtraHosts, of.DNS
		named := host.Task{Name: owner.Metadata.Name, UID: owner.Metadata.UID, Service: of.Service, Slot: of.Slot}
		own.Hostname = cmp.Or(own.Hostname, named.ExpandPlaceholders(of.Hostname), named.Name)
	}
}

// allowHostPaths tells the containers of a task which missing host paths are created, and which must have data.
func allowHostPaths(t *v1.Task, containers []host.Task) {
	for i := range containers {
		containers[i].CreateHostPaths = v1.HostPathsToCreate(t)
		containers[i].HostData = hostDataOf(t)
	}
}
