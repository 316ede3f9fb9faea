package reconciler

import v1 "warren.io/warren/apis/v1"

// destination returns the node to which the balancer wants a task to move, or "". Any other reason to replace the task goes first.
func (d *planner) destination(t *v1.Task) string {
	task, to := v1.MovingTask(d.svc)
	if replicas := d.svc.Spec.Replicas; task != t.Metadata.Name || replicas == nil || t.Spec.Slot > *replicas || d.outdated(t) || d.mustMove(t) {
		return ""
	}
	return to
}

// startMove creates the successor of a task on another node. The task keeps its slot: neither an update nor the status of the service
// knows of the successor, so its failure means nothing to them.
func (d *planner) startMove(s slot, t *v1.Task) {
	to := d.destination(t)
	if !d.make(s, happened("%s moves to node %s, so that the tasks are spread evenly", t.Metadata.Name, to)) {
		return
	}
	next := &d.tasks[s].Metadata
	next.Annotate(v1.AnnotationFollowsOn, to)
	next.Annotate(v1.AnnotationMovedFrom, t.Spec.Node)
	d.tasks[s], d.moving = t, true
}

// followMove gives a slot to the successor of a moving task when that is healthy, or removes the successor if the move is off. It
// returns false if the task cannot keep the slot meanwhile.
func (d *planner) followMove(s slot, t, next *v1.Task) bool {
	if !v1.IsMoveOf(next, t) || !worthKeeping(t) || d.lost(t) || d.failsWithDisk(s, t) {
		return false
	}
	d.tasks[s] = t
	to := d.destination(t)
	if to == "" || to != next.Metadata.Annotations[v1.AnnotationFollowsOn] {
		d.drop(next, happened("the move of %s was canceled", t.Metadata.Name))
		return true
	}
	d.moving = true
	n, st := d.named[to], &next.Status
	if n == nil || n.Status.State != v1.NodeReady || d.mustMove(next) || !st.Ready || st.Restarts > 0 || len(st.Unmounted) > 0 {
		return true // the balancer decides how long to wait
	}
	if wait := d.untilHealthy(next, max(d.svc.Spec.MinHealthyTime(), v1.DefaultHealthyTime)); wait > 0 {
		d.requeueAfter(wait)
		return true
	}
	d.tasks[s] = next
	d.drop(t, happened("%s has taken its place on node %s, so that the tasks are spread evenly", next.Metadata.Name, to))
	return true
}
