package scheduler

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// waitForWriter keeps a task without a node while a departing task of another service or job can write its storage, as
// after a rename. It leaves the waiting to the node if that can see what to wait for, and pull the image meanwhile.
func (r *round) waitForWriter(t *v1.Task, n *nodeInfo) *v1.PendingReason {
	if !t.Spec.WritesStorage() {
		return nil
	}
	departing := r.departingWriters()
	for _, old := range slices.Concat(departing[n.name], departing[anyNode], n.handingOver(r.tx, t)) {
		sameNode := old.Spec.Node == n.name
		nodeWaits := sameNode && !old.Metadata.Deleted.IsZero()
		if old.Spec.Service == t.Spec.Service || nodeWaits {
			continue
		}
		if m := t.Spec.CommonStorage(&old.Spec.TaskTemplate, sameNode); m != nil {
			if old.Metadata.Deleted.IsZero() { // it may stay after all
				r.retrySoon()
			}
			return because(v1.CauseWriter, "waits until %s has stopped, which writes %s", old.Metadata.Name,
				cmp.Or(m.HostPath, "volume "+m.Volume))
		}
	}
	return nil
}

// anyNode is the key of the departing tasks whose storage other nodes reach, too.
const anyNode = ""

// departingWriters returns the tasks that write storage and are about to stop, by node and sorted by name.
func (r *round) departingWriters() map[string][]*v1.Task {
	if r.departing != nil {
		return r.departing
	}
	r.departing = map[string][]*v1.Task{}
	for _, a := range r.cluster.assigned {
		t := a.task
		if !t.Spec.WritesStorage() || !r.cluster.mayRun(t) || !departs(r.tx, t) {
			continue
		}
		node := t.Spec.Node
		for m := range t.Spec.AllMounts() {
			if m.Share != nil || m.SameOnAllNodes {
				node = anyNode
			}
		}
		r.departing[node] = append(r.departing[node], t)
	}
	for _, tasks := range r.departing {
		slices.SortFunc(tasks, func(a, b *v1.Task) int { return byName(a, b.Metadata.Name) })
	}
	return r.departing
}

// handingOver returns the tasks on the node whose services have given a host path to that of t, which has not
// written it before. Their updates have yet to stop them.
func (n *nodeInfo) handingOver(tx *control.Tx, t *v1.Task) (all []*v1.Task) {
	for _, data := range n.node.Status.HostData {
		own := v1.HostData{Path: data.Path, Service: t.Spec.Service, Slot: t.Spec.Slot}
		if !slices.Contains(t.Spec.HostData, data.Path) || slices.Contains(n.node.Status.HostData, own) {
			continue
		}
		if svc, ok := control.Get[v1.Service](tx, data.Service); !ok || slices.Contains(svc.Spec.DataPaths(), data.Path) {
			continue
		}
		for _, old := range n.services[data.Service] {
			if slices.Contains(old.Spec.DataPaths(), data.Path) {
				all = append(all, old)
			}
		}
	}
	return all
}

// departs reports whether a task has to stop, even if no controller has told it so yet.
func departs(tx *control.Tx, t *v1.Task) bool {
	switch {
	case !t.Metadata.Deleted.IsZero(), policy.StopOf(t) != "", t.Status.DisplacedBy != "":
		return true
	case t.Spec.Job != "":
		return isOrphan(tx, t)
	case t.Metadata.Owner.UID == 0: // it has no owner to lose
		return false
	}
	svc, ok := control.Get[v1.Service](tx, t.Spec.Service)
	if !ok || svc.Metadata.UID != t.Metadata.Owner.UID {
		return true
	}
	return svc.Spec.Replicas != nil && t.Spec.Slot > *svc.Spec.Replicas
}
