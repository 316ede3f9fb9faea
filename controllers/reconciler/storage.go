package reconciler

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// whyApart says why a task stops before its successor starts.
func whyApart(t *v1.Task) string {
	if len(t.Spec.LAN) > 0 {
		return "only one task may answer at its LAN address"
	}
	return "the service writes a volume or a host path"
}

// keepsApart reports whether a task has to stop before its successor starts, because one of them writes storage that outlives it.
func (w *observed) keepsApart(t *v1.Task) bool {
	return v1.StopsBeforeSuccessor(w.svc, t)
}

// followsOnNode reports whether the successor of an outdated task pulls its image on the same node, and starts there when the task has
// stopped. Other successors that must not overlap wait for their turn at a volume, or are held back by the scheduler.
func (w *observed) followsOnNode(t *v1.Task) bool {
	if w.stopsFirst() {
		return true
	}
	n := w.named[t.Spec.Node]
	if w.shouldLeaveDisk(t) {
		return false
	}
	takesIt := n != nil && (!n.Spec.Unschedulable || t.Spec.OnlyNode != "") && w.canWait(t.Spec.Node)
	return takesIt && w.keepsApart(t) && !w.writesFirst(t)
}

// dataElsewhere reports whether a task has a volume or a host path on another node than the given one.
func (d *planner) dataElsewhere(t *v1.Task, node string) bool {
	if required := v1.RequiredNode(t); required != "" && required != node {
		return true
	}
	for name := range t.Spec.Volumes() {
		if v, ok := d.volume(name); ok && cmp.Or(v.Status.Node, v.Spec.Node, node) != node {
			return true
		}
	}
	return false
}

// anotherStarts reports whether the task of another slot is about to serve. Its predecessor may have stopped for it.
func (d *planner) anotherStarts() bool {
	for _, t := range d.tasks {
		begins := t.Status.StartedAt.IsZero() && t.Status.Reason != v1.ReasonPrepared || t.Status.Reason == v1.ReasonStarting
		placed := t.Spec.Node != "" && !d.lost(t) && !d.mustMove(t)
		if v1.WaitsForPredecessor(t) || placed && begins && !t.Status.Ready && !t.Status.Phase.Terminal() {
			return true
		}
	}
	return false
}

// spare reports whether a task only waits for a volume with a single writer that another slot of its service writes. It does not hold
// up an update: its turn may depend on the replacement of that very task.
func (d *planner) spare(t *v1.Task) bool {
	inUse := len(t.Status.Pending) == 1 && t.Status.Pending[0].Cause == volumeCause
	if !t.Status.StartedAt.IsZero() || t.Status.Reason != v1.ReasonPrepared && !inUse {
		return false
	}
	for _, slots := range []map[slot]*v1.Task{d.tasks, d.leaving} {
		for s, other := range slots {
			if s == slotOf(t) || other.Status.StartedAt.IsZero() || other.Status.Phase.Terminal() {
				continue
			}
			if slices.ContainsFunc(d.exclusive, func(name string) bool { return writes(t, name) && writes(other, name) }) {
				return true
			}
		}
	}
	return false
}

// volumeCause is the scheduler's cause for a task that cannot have one of its volumes.
const volumeCause = "volume"

func writes(t *v1.Task, volume string) bool {
	w, _ := t.Spec.MountsVolume(volume)
	return w
}
