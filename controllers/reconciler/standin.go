package reconciler

import (
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/mobility"
	"warren.io/warren/controllers/internal/standin"
	"warren.io/warren/runtime/why"
)

// standIn creates a stand-in for a task that its node keeps from serving. Only the scheduler knows whether one fits.
func (d *planner) standIn(s slot, t *v1.Task) {
	if d.standIns[s] != nil || !d.hasOtherNode(t) || t.Spec.NetworkTask != "" {
		d.explain(t, "%s; it stays there, since no other node can take it", d.nodeTrouble(t))
		return
	}
	if d.make(s, happened("%s", d.nodeTrouble(t))) {
		standin.Mark(d.tasks[s], t)
		d.standIns[s] = d.tasks[s]
		d.tasks[s] = t
	}
}

// followStandIn gives a slot to a stand-in when that has a node, or removes it if it is not needed any more. It returns
// false if next is no stand-in of t.
func (d *planner) followStandIn(s slot, t, next *v1.Task) bool {
	if standin.For(next) != t.Metadata.Name {
		return false
	}
	hasRoom := next.Spec.Node != "" || v1.WaitsForPredecessor(next)
	switch {
	case !standin.Needed(t, d.named[t.Spec.Node]):
		d.tasks[s] = t
		d.drop(next, happened("node %s can run %s again", t.Spec.Node, t.Metadata.Name))
	case hasRoom || !d.mayAwaitNode(s, t):
		d.tasks[s] = next
		d.drop(t, d.giveUp(t))
	case d.outdated(next):
		d.tasks[s] = t
		d.drop(next, asked("the template of service %s changed", d.svc.Metadata.Name))
	default:
		d.tasks[s] = t
		d.standIns[s] = next
	}
	return true
}

// runElsewhere replaces a task that its node keeps from serving.
func (d *planner) runElsewhere(s slot, t *v1.Task) {
	staysWithPredecessor := d.leaving[s] != nil && d.lost(d.leaving[s]) && !d.hasOtherNode(t)
	if staysWithPredecessor || d.mayAwaitNode(s, t) {
		d.standIn(s, t)
	} else {
		d.replace(s, d.giveUp(t))
	}
}

// mayAwaitNode reports whether a task would simply continue if its node recovered now.
func (d *planner) mayAwaitNode(s slot, t *v1.Task) bool {
	if d.named[t.Spec.Node] == nil || d.mustMove(t) || d.displaced(t) != "" {
		return false
	}
	hasFailed := t.Status.Phase == v1.TaskFailed || t.Status.Phase == v1.TaskRejected
	if hasFailed || d.leaving[s] != nil {
		return false
	}
	if d.outdated(t) {
		return d.lost(t) // the update decides when its turn has come
	}
	return d.image.Digest != "" // or other slots wait for it to resolve the image
}

// predecessorGrace is how long a task stays beside its successor when its node is down. It holds up the update.
const predecessorGrace = time.Minute

// outlastsAbsence reports whether a lost task stays beside a successor that has no other node either. If the update is
// bad, it is the only one that works.
func (d *planner) outlastsAbsence(t, next *v1.Task) bool {
	n := d.named[t.Spec.Node]
	if n == nil || d.mustMove(t) {
		return false
	}
	mayOverlap := !d.stopsFirst() && !d.keepsApart(t)
	lacksRoom := next.Spec.Node == "" && v1.RequiredNode(next) == ""
	isStuck := next.Spec.Node == t.Spec.Node || lacksRoom && mayOverlap
	left := predecessorGrace - d.now.Sub(stateSince(n)).Abs()
	if !isStuck || left <= 0 {
		return false
	}
	d.requeueAfter(left)
	return true
}

// giveUp records that a task is replaced because of its node, and returns the cause.
func (d *planner) giveUp(t *v1.Task) cause {
	if d.lost(t) {
		d.event(true, "TaskLost", "%s is lost with node %s and is replaced", t.Metadata.Name, t.Spec.Node)
	} else {
		d.event(true, "TaskReplaced", "%s is replaced: %s", t.Metadata.Name, d.nodeTrouble(t))
	}
	return happened("%s", d.nodeTrouble(t))
}

func (w *observed) nodeTrouble(t *v1.Task) string {
	if w.lost(t) {
		return fmt.Sprintf("node %s, where it ran, is %s", t.Spec.Node, w.stateOf(t.Spec.Node))
	}
	return fmt.Sprintf("node %s %s", t.Spec.Node, why.Inability(w.named[t.Spec.Node]))
}

func (w *observed) hasOtherNode(t *v1.Task) bool {
	return slices.ContainsFunc(w.nodes, func(n *v1.Node) bool { return w.takesFrom(n, t) })
}

// failsWithDisk reports whether a task does not run on a node that cannot write, and may run on another one.
func (d *planner) failsWithDisk(s slot, t *v1.Task) bool {
	n := d.named[t.Spec.Node]
	if !standin.FailsWithDisk(t, n) || d.mustMove(t) || !d.mayLeaveNode(t) {
		return false
	}
	if v1.DiskFaultOf(n).PreventsTasks() {
		return true
	}
	// The disk is only full, so its files are sound. It is the scheduler's last resort, too, and a plain replacement
	// might come right back.
	mayHaveRun := !t.Status.StartedAt.IsZero() || t.Status.Restarts > 0 || t.Status.ExitCode != nil
	hasFiles := mayHaveRun && (mobility.HasData(t) || mobility.KeepsRoot(d.svc, t))
	return !hasFiles && d.mayAwaitNode(s, t)
}

// shouldLeaveDisk reports whether the successor of a task has to look for another node, since its own takes none.
func (w *observed) shouldLeaveDisk(t *v1.Task) bool {
	return w.onFaultyDisk(t) && !w.stopsFirst() && w.mayLeaveNode(t)
}

func (w *observed) onFaultyDisk(t *v1.Task) bool {
	return v1.DiskFaultOf(w.named[t.Spec.Node]).PreventsTasks()
}

// mayLeaveNode reports whether nothing ties a task to its node, and there is another one.
func (w *observed) mayLeaveNode(t *v1.Task) bool {
	loss := w.svc.Spec.NodeLoss
	switch {
	case t.Spec.OnlyNode != "", loss != nil && loss.Action == v1.Keep:
		return false
	case len(t.Spec.Volumes()) > 0, homeIn(w.svc.Status.Nodes, t.Spec.Slot) != "":
		return false
	case w.sharedNode(slotOf(t)) != "":
		return false
	}
	return w.hasOtherNode(t)
}

// mayHang returns why a task moves although it is ready, or "". Without a check nobody would notice that it waits for
// a disk that does not answer.
func (w *observed) mayHang(t *v1.Task) string {
	if v1.DiskFaultOf(w.named[t.Spec.Node]).Reason != v1.DiskStalled {
		return ""
	}
	isChecked := t.Spec.Readiness != nil && !t.Spec.Readiness.Image
	if isChecked || !w.mayLeaveNode(t) || mobility.WhyStays(w.judge.Tx, w.svc, t) != "" {
		return ""
	}
	return fmt.Sprintf("the disk of node %s has stalled", t.Spec.Node)
}
