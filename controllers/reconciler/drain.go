package reconciler

import (
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// drain returns the drain mode of a node, or "".
func (w *observed) drain(node string) v1.DrainMode {
	if n := w.named[node]; n != nil {
		return n.Spec.Drain
	}
	return ""
}

// mustMove reports whether a task has to leave its node.
func (w *observed) mustMove(t *v1.Task) bool {
	return (w.drain(t.Spec.Node) != "" || w.misplaced(t) != "") && !t.Status.Phase.Terminal()
}

// whyMoves returns why a task has to leave its node, and the reason for events.
func (w *observed) whyMoves(t *v1.Task) (why, reason string) {
	if w.drain(t.Spec.Node) != "" {
		return fmt.Sprintf("node %s is drained", t.Spec.Node), "Draining"
	}
	return w.misplaced(t), "Moving"
}

// move creates a successor for a task that has to leave its node. A ready task stays until its successor is ready or, if they must not
// overlap, until there is room for it. Only one task of the service moves at a time.
func (d *planner) move(s slot, t *v1.Task) {
	why, reason := d.whyMoves(t)
	switch {
	case !t.Status.Ready || d.drain(t.Spec.Node) == v1.DrainForce:
		d.event(false, reason, "%s is replaced: %s", t.Metadata.Name, why)
		d.replace(s, asked("%s", why))
	case len(d.leaving) > 0 || d.keepsApart(t) && d.anotherStarts():
		d.explain(t, "%s; another task of the service goes first", why)
	case d.make(s, asked("%s", why)):
		d.event(false, reason, "%s gets a successor: %s", t.Metadata.Name, why)
		d.leaving[s] = t
	}
}

// assignSlot decides which task holds a slot: the newest. An older one that is outdated or has to move runs beside it until the newest
// is healthy. If the older one may stay after all, it keeps the slot. All others are removed.
func (d *planner) assignSlot(s slot, all []*v1.Task) {
	slices.SortFunc(all, func(a, b *v1.Task) int { return int(countOf(b) - countOf(a)) })
	newest := all[0]
	if len(all) == 2 && (d.followStandIn(s, all[1], newest) || d.followMove(s, all[1], newest)) {
		return
	}
	d.tasks[s] = newest
	for i, t := range all[1:] {
		isGivenUp := d.lost(t) && !d.outlastsAbsence(t, newest)
		switch {
		case i > 0 || !worthKeeping(t) || isGivenUp || d.started(newest, t):
			d.drop(t, d.succeeded(t, newest))
		case d.failsWithDisk(s, t):
			d.drop(t, d.giveUp(t))
		case d.displaced(t) != "":
			d.drop(t, asked("%s", d.displaced(t)))
		case d.drain(t.Spec.Node) == v1.DrainForce:
			d.drop(t, asked("node %s is drained", t.Spec.Node))
		case d.mustMove(t) && newest.Status.Reason == v1.ReasonPrepared && d.writesFirst(t):
			why, _ := d.whyMoves(t)
			d.drop(t, asked("%s, and %s can write its volume only when it has stopped", why, newest.Metadata.Name))
		case d.mustMove(t):
			d.keepMoving(s, t, newest)
		case d.outdated(t) && !d.outdated(newest):
			d.keepOutdated(s, t, newest)
		case worksBetter(newest, t):
			d.drop(t, replacedBy(newest, "runs in its place"))
		default:
			d.tasks[s] = t
			d.drop(newest, d.undone(t, newest))
		}
	}
}

// worksBetter reports whether a successor that is not healthy yet is still a better choice than the older task. One that
// crashes at least as often is not, although it may be between two crashes right now.
func worksBetter(successor, older *v1.Task) bool {
	if older.Status.Failures > 0 && successor.Status.Failures >= older.Status.Failures {
		return false
	}
	return successor.Status.Ready && !older.Status.Ready
}

// keepMoving decides whether a task that has to leave its node stays beside a successor that is not healthy yet.
func (d *planner) keepMoving(s slot, t, newest *v1.Task) {
	switch why, _ := d.whyMoves(t); {
	case v1.WaitsForPredecessor(newest):
		d.drop(t, asked("%s, and %s starts only when it has stopped: %s", why, newest.Metadata.Name, whyApart(t)))
		return
	case d.keepsApart(t):
		d.explain(t, "%s; it stops when a node can take its successor %s", why, newest.Metadata.Name)
	default:
		d.explain(t, "%s; it stops when its successor %s is ready", why, newest.Metadata.Name)
	}
	d.leaving[s] = t
}

// succeeded returns why a task with a healthy successor is removed.
func (d *planner) succeeded(t, newest *v1.Task) cause {
	if d.outdated(t) && !d.outdated(newest) {
		return asked("the template of service %s changed", d.svc.Metadata.Name)
	}
	return replacedBy(newest, "has taken its slot")
}

// undone returns why the successor of a task is not needed any more.
func (d *planner) undone(t, newest *v1.Task) cause {
	switch {
	case d.outdated(t):
		return asked("the template of service %s changed again", d.svc.Metadata.Name)
	case d.outdated(newest):
		return asked("service %s has the template of %s again", d.svc.Metadata.Name, t.Metadata.Name)
	}
	return asked("%s no longer needs to leave node %s", t.Metadata.Name, t.Spec.Node)
}

// started reports whether the successor of a task is healthy or complete. If it may be soon, it requests another run. A successor with
// a new template has to be ready for longer than one with the same template.
func (d *planner) started(t, older *v1.Task) bool {
	if d.outdated(t) && !d.outdated(older) { // the older one is current again
		return false
	}
	if t.Status.Phase == v1.TaskComplete {
		return true
	}
	need := settleTime
	if t.Spec.TemplateHash != older.Spec.TemplateHash {
		need = d.svc.Spec.MinHealthyTime()
	}
	if wait := d.untilSettled(t, need); wait > 0 {
		d.requeueAfter(wait)
		return false
	}
	return t.Status.Ready
}

// runsOn reports whether a global service has a slot on a node. A cordoned node keeps its task, but gets no new one.
func (d *planner) runsOn(n *v1.Node) bool {
	return n.Spec.Drain == "" && d.unfit[n.Metadata.Name] == "" && (!n.Spec.Unschedulable || d.tasks[slot{node: n.Metadata.Name}] != nil)
}

// replaceLost replaces a task whose node is down or gone, unless its service waits for the node. It does not wait for nodes that are
// gone or drained.
func (d *planner) replaceLost(s slot, t *v1.Task) {
	if d.waitsForData(t) || d.waitsAtHome(s, t) || d.waitsAtAnchor(t) {
		return
	}
	if n := d.named[t.Spec.Node]; n != nil && !d.mustMove(t) && d.svc.Spec.NodeLoss != nil {
		if d.waitForNode(t, n) {
			return
		}
	}
	d.runElsewhere(s, t)
}

// waitForNode reports whether the service waits for a node that is down.
func (d *planner) waitForNode(t *v1.Task, n *v1.Node) bool {
	loss := d.svc.Spec.NodeLoss
	if loss.Action == v1.Keep {
		d.explain(t, "node %s is down; spec.nodeLoss of the service keeps it there", t.Spec.Node)
		return true
	}
	since := stateSince(n)
	wait := since.Add(time.Duration(loss.After)).Sub(d.now)
	if wait > 0 {
		d.explain(t, "node %s is down; it is replaced in %s if the node is not back", t.Spec.Node, wait.Round(time.Second))
		d.requeueAfter(wait)
	}
	return wait > 0
}
