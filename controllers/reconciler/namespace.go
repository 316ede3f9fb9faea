package reconciler

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// sharing is how a service is tied to others by a shared network namespace.
type sharing struct {
	// owners are the tasks of the service in networkOf that have a node, the one for new tasks first.
	owners []*v1.Task
	// exists reports whether a task is there and not being deleted. It is nil if no task shares a network.
	exists func(task string) bool
	// anchor is the node with the data of guest, a service that shares the network of this one's first task; "" if there is none.
	anchor, guest string
}

// checkSharing finds the services that a service shares a network namespace with.
func (s *dependencies) checkSharing(tx *control.Tx, svc *v1.Service) {
	s.exists = func(name string) bool {
		t, ok := control.Get[v1.Task](tx, name)
		return ok && t.Metadata.Deleted.IsZero()
	}
	s.findAnchor(tx, svc)
	name := svc.Spec.NetworkOf
	if name == "" {
		return
	}
	switch other, ok := control.Get[v1.Service](tx, name); {
	case !ok:
		s.setMissing("service %s, which networkOf names, does not exist", name)
	case other.Spec.NetworkOf != "" || other.Spec.HostNetwork:
		s.setMissing("service %s, which networkOf names, has no network of its own: it has networkOf or hostNetwork", name)
	default:
		s.owners = slices.DeleteFunc(liveTasksOf(tx, other), func(t *v1.Task) bool {
			return t.Spec.Node == "" || t.Spec.NetworkOf != "" || t.Spec.HostNetwork
		})
		slices.SortFunc(s.owners, func(a, b *v1.Task) int {
			return cmp.Or(cmp.Compare(a.Spec.Slot, b.Spec.Slot), cmp.Compare(a.Spec.OnlyNode, b.Spec.OnlyNode), cmp.Compare(countOf(b), countOf(a)))
		})
	}
}

// findAnchor keeps a service on the node where a service that shares its network has data, unless it has data of its own.
func (s *dependencies) findAnchor(tx *control.Tx, svc *v1.Service) {
	if svc.Spec.Mode != v1.Replicated {
		return
	}
	for _, guest := range control.Where[v1.Service](tx, v1.BySource, svc.Key().String()) {
		if guest.Spec.NetworkOf != svc.Metadata.Name || dataNode(tx, svc) != "" {
			continue
		}
		if n, ok := control.Get[v1.Node](tx, dataNode(tx, guest)); ok {
			s.anchor, s.guest = n.Metadata.Name, guest.Metadata.Name
			return
		}
	}
}

// dataNode returns the node that has a volume of a service, or a host path that it has written, or "".
func dataNode(tx *control.Tx, svc *v1.Service) string {
	volumes := mountedBy(tx, svc, liveTasksOf(tx, svc))
	for _, dir := range svc.Status.ImageVolumes {
		if v, ok := control.Get[v1.Volume](tx, imageVolumeName(svc.Metadata.Name, slot{number: 1}, dir)); ok {
			volumes = append(volumes, v)
		}
	}
	for _, v := range volumes {
		if node := cmp.Or(v.Status.Node, v.Spec.Node); node != "" {
			return node
		}
	}
	return cmp.Or(svc.Status.Nodes...)
}

// sharedNode returns the node on which the next task of a slot has to run for the sake of a shared network, or "".
func (w *observed) sharedNode(s slot) string {
	switch {
	case len(w.owners) > 0:
		return w.owners[0].Spec.Node
	case s.number == 1:
		return w.anchor
	}
	return ""
}

// lacksOwner reports whether new tasks have no network namespace to run in.
func (w *observed) lacksOwner() bool { return w.svc.Spec.NetworkOf != "" && len(w.owners) == 0 }

// shareNetwork ties a new task to the one whose network it shares.
func (d *planner) shareNetwork(t *v1.Task, s slot) {
	t.Metadata.Annotate(v1.AnnotationSharedNetworkNode, d.sharedNode(s))
	if len(d.owners) > 0 {
		t.Spec.NetworkTask = d.owners[0].Metadata.Name
	}
}

// dropStranded removes the tasks whose network namespace is going, and pending tasks that wait for the wrong node. Their slots are
// filled again like any other.
func (d *planner) dropStranded() {
	for _, t := range d.liveTasks() {
		s, done := slotOf(t), t.Status.Phase == v1.TaskComplete || t.Status.Phase == v1.TaskFailed
		var why cause
		switch pinned := t.Metadata.Annotations[v1.AnnotationSharedNetworkNode]; {
		case d.tasks[s] != t && d.leaving[s] != t, done, d.room == 0:
			continue
		case t.Spec.NetworkTask != "" && !d.exists(t.Spec.NetworkTask):
			why = happened("%s, whose network it shared, is gone", t.Spec.NetworkTask)
		case t.Spec.NetworkTask == "" && t.Spec.Node == "" && pinned != "" && pinned != d.sharedNode(s):
			why = happened("it no longer needs to run on node %s", pinned)
		default:
			continue
		}
		d.drop(t, why)
		if d.tasks[s] == t {
			delete(d.tasks, s)
			if old := d.leaving[s]; old != nil {
				d.tasks[s] = old
			}
		}
		delete(d.leaving, s)
	}
}

// awayFromAnchor returns why a task has to move to the data of a service that shares its network, or "".
func (w *observed) awayFromAnchor(t *v1.Task) string {
	if w.anchor == "" || t.Spec.Slot != 1 || t.Spec.Node == "" || t.Spec.Node == w.anchor {
		return ""
	}
	return "service " + w.guest + " shares its network, and has its data on node " + w.anchor
}

// waitsAtAnchor reports whether a task stays on a node that is down, since its successor could run nowhere else.
func (d *planner) waitsAtAnchor(t *v1.Task) bool {
	if t.Spec.Slot != 1 || t.Spec.Node != d.anchor {
		return false
	}
	d.explain(t, "node %s is down, and has the data of service %s, which shares the network of the task", d.anchor, d.guest)
	return true
}
