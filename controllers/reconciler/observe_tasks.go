package reconciler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// isReady reports whether a task, which may be nil, is known to be ready.
func (o *observed) isReady(t *v1.Task) bool {
	return t != nil && t.Status.Ready && !o.lost(t) && !o.overdue(t)
}

// mayServe reports whether a task of a service was ready when its node last reported, and that node is not down.
// Unlike status.ready, this does not change during a short absence. The removed tasks do not count.
func mayServe(tx *control.Tx, svc *v1.Service, removed ...*v1.Task) bool {
	return slices.ContainsFunc(liveTasksOf(tx, svc), func(t *v1.Task) bool {
		n, ok := control.Get[v1.Node](tx, t.Spec.Node)
		nodeIsUp := ok && n.Status.State != v1.NodeDown
		return t.Status.Ready && nodeIsUp && !slices.Contains(removed, t)
	})
}

// worthKeeping reports whether a task runs or may run again: one that has just crashed is not given up for one that
// may never run.
func worthKeeping(t *v1.Task) bool {
	return t.Status.Ready || !t.Status.StartedAt.IsZero() && !t.Status.Phase.Terminal()
}

// settleTime is how long a new task has to run to be healthy if the template is the same: a task that ends at once
// must not replace a working one.
const settleTime = time.Second

// untilHealthy returns how long a task still has to be ready to be healthy. After failures it is at least the
// window of the restart policy, after which the agent resets them. A start in the future is by another clock, and
// is ignored.
func (o *observed) untilHealthy(t *v1.Task, need time.Duration) time.Duration {
	if !t.Status.Ready {
		return 0
	}
	if t.Status.Failures > 0 {
		need = max(need, time.Duration(*t.Spec.Restart.Window))
	}
	up := o.up.of(t, o.now)
	if ran := o.now.Sub(t.Status.StartedAt); ran >= 0 {
		up = min(up, ran)
	}
	return max(need-up, 0)
}

// untilSettled returns how long an old task stays beside its ready successor.
func (o *observed) untilSettled(t *v1.Task, need time.Duration) time.Duration {
	return max(o.untilHealthy(t, need), o.standby(t))
}

// lost reports whether the node of a task is down or gone. This is not stored: it follows from the node.
func (o *observed) lost(t *v1.Task) bool {
	n := o.named[t.Spec.Node]
	return t.Spec.Node != "" && (n == nil || n.Status.State == v1.NodeDown)
}

// overdue reports whether the node of a task is given more time to return, so that the status of the task is
// outdated.
func (o *observed) overdue(t *v1.Task) bool {
	n := o.named[t.Spec.Node]
	return n != nil && v1.IsOverdue(n)
}

// stateSince returns when a node entered its state.
func stateSince(n *v1.Node) time.Time {
	return n.Status.Conditions.Find(v1.ConditionReady).TransitionTime
}

func (o *observed) stateOf(node string) string {
	if n := o.named[node]; n != nil {
		return strings.ToLower(string(n.Status.State))
	}
	return "gone"
}

func (o *observed) nodeTrouble(t *v1.Task) string {
	if o.lost(t) {
		return fmt.Sprintf("node %s, where it ran, is %s", t.Spec.Node, o.stateOf(t.Spec.Node))
	}
	return fmt.Sprintf("node %s %s", t.Spec.Node, health.Inability(o.named[t.Spec.Node]))
}

// awaitsNodeOrRoom reports whether a task waits for a node that is down or cannot write, or for room that it has lost to
// another task. It does not hold up the update, and does not fail it.
func (o *observed) awaitsNodeOrRoom(t *v1.Task) bool {
	return o.awaitedNode(t) != "" || v1.IsDisplaced(t)
}

func (o *observed) awaitedNode(t *v1.Task) string {
	return v1.Nodes{ByName: o.named, Volume: o.volume}.Awaited(o.svc, t)
}

func (o *observed) onFaultyDisk(t *v1.Task) bool {
	return v1.DiskFaultOf(o.named[t.Spec.Node]).PreventsTasks()
}

// drain returns the drain mode of a node, or "".
func (o *observed) drain(node string) v1.DrainMode {
	if n := o.named[node]; n != nil {
		return n.Spec.Drain
	}
	return ""
}

// mustMove reports whether a task has to leave its node.
func (o *observed) mustMove(t *v1.Task) bool {
	if o.letsFinish(t) && !o.lost(t) {
		return false
	}
	if !t.Status.Ready && policy.ReturnsTo(t, o.named[t.Spec.Node]) { // it has come back to serve until it can leave
		return false
	}
	return (o.drain(t.Spec.Node) != "" || o.misplaced(t) != "") && !o.isOver(t)
}

// whyMoves returns why a task has to leave its node, and the reason for events.
func (o *observed) whyMoves(t *v1.Task) (why, reason string) {
	if o.drain(t.Spec.Node) != "" {
		return fmt.Sprintf("node %s is drained", t.Spec.Node), "Draining"
	}
	return o.misplaced(t), "Moving"
}

// misplaced returns why a task has to leave a node that is not drained, or "".
func (o *observed) misplaced(t *v1.Task) string {
	if why := o.placement.unfit[t.Spec.Node]; why != "" {
		return why
	}
	return cmp.Or(o.placement.excess[t.Metadata.Name], o.awayFromAnchor(t), o.mayHang(t))
}

// mayHang returns why a task moves although it is ready, or "". Without a check nobody would notice that it waits for
// a disk that does not answer.
func (o *observed) mayHang(t *v1.Task) string {
	if v1.DiskFaultOf(o.named[t.Spec.Node]).Reason != v1.DiskStalled {
		return ""
	}
	isChecked := t.Spec.Readiness != nil && !t.Spec.Readiness.Image
	if isChecked || !o.mayLeaveNode(t) || placement.WhyStays(o.tx, o.svc, t) != "" {
		return ""
	}
	return fmt.Sprintf("the disk of node %s has stalled", t.Spec.Node)
}

// letsFinish reports whether a task is a running migration that has its volumes, and no user has asked for its end.
func (o *observed) letsFinish(t *v1.Task) bool {
	if policy.IsMigration(t) && o.losesVolume(t) {
		return false
	}
	return policy.IsMigrating(t) && !policy.IsTurnedOff(o.svc) && o.drain(t.Spec.Node) != v1.DrainForce
}

// losesVolume reports whether a task works on data that is left behind.
func (o *observed) losesVolume(t *v1.Task) bool {
	isTakenOver := func(v *v1.Volume) bool { return t.Spec.Node != "" && policy.AwaitsTakeover(t, v) }
	return policy.Volumes(o.volume).Departed(t) != nil || slices.ContainsFunc(o.mounted, isTakenOver)
}

// whyVolumeStops returns why a task has to stop because one of its volumes is worked on, moves to another node or
// is there already, or "". Its successor starts where the data is.
func (o *observed) whyVolumeStops(t *v1.Task) string {
	if o.letsFinish(t) && !o.lost(t) { // work on the volume waits, as for a job
		return ""
	}
	mounts := t.Spec.Volumes()
	for _, v := range o.mounted {
		if _, uses := mounts[v.Metadata.Name]; !uses || t.Spec.Node == "" || o.isOver(t) {
			continue
		}
		switch at := v.Status.Node; {
		case v1.MoveStopsTasks(v), policy.AwaitsTakeover(t, v):
			return fmt.Sprintf("volume %s goes to node %s", v.Metadata.Name, v.Status.Move.To)
		case v.Status.Step.Turn != 0:
			return fmt.Sprintf("volume %s %s", v.Metadata.Name, v1.StepReason(v))
		case at != "" && at != t.Spec.Node:
			return fmt.Sprintf("volume %s is on node %s", v.Metadata.Name, at)
		case o.lacksLease(t, v):
			return fmt.Sprintf("volume %s has automatic failover now, for which its writer needs a lease", v.Metadata.Name)
		}
	}
	return ""
}

// lacksLease reports whether a task keeps a volume from failing over, and can be replaced on its node now.
func (o *observed) lacksLease(t *v1.Task, v *v1.Volume) bool {
	st := &v.Status.Standby
	return st.MaxLoss != 0 && slices.Contains(st.Writer.Unleased, t.Metadata.Name) && !o.lost(t)
}

// mayLeaveNode reports whether nothing ties a task to its node, and there is another one.
func (o *observed) mayLeaveNode(t *v1.Task) bool {
	loss := o.svc.Spec.NodeLoss
	switch {
	case t.Spec.OnlyNode != "", loss != nil && loss.Action == v1.Keep:
		return false
	case len(t.Spec.Volumes()) > 0, homeIn(o.svc.Status.Nodes, t.Spec.Slot) != "":
		return false
	case o.sharedNode(slotOf(t)) != "":
		return false
	}
	return o.hasOtherNode(t)
}

// shouldLeaveDisk reports whether the successor of a task has to look for another node, since its own takes none.
func (o *observed) shouldLeaveDisk(t *v1.Task) bool {
	return o.onFaultyDisk(t) && !o.updatesInPlace() && o.mayLeaveNode(t)
}

func (o *observed) hasOtherNode(t *v1.Task) bool {
	return slices.ContainsFunc(o.nodes, func(n *v1.Node) bool { return o.takesFrom(n, t) })
}

// takesFrom reports whether a node could take a task from its current one.
func (o *observed) takesFrom(n *v1.Node, t *v1.Task) bool {
	if v1.DiskFaultOf(n).Reason != "" {
		return false
	}
	isSchedulable := n.Status.State == v1.NodeReady && !n.Spec.Unschedulable
	return n.Metadata.Name != t.Spec.Node && isSchedulable && o.placement.unfit[n.Metadata.Name] == ""
}

// stopsFirst reports whether a task has to stop before a successor with the current template starts.
func (o *observed) stopsFirst(t *v1.Task) bool {
	return v1.WhyStopsFirst(o.svc, t, &o.svc.Spec.TaskTemplate) != ""
}

// writesFirst reports whether a task writes a volume that its successor can only write when it has stopped.
func (o *observed) writesFirst(t *v1.Task) bool {
	return writesAny(&t.Spec.TaskTemplate, o.refs.exclusive)
}

func writes(t *v1.Task, volume string) bool {
	w, _ := t.Spec.MountsVolume(volume)
	return w
}

func writesAny(t *v1.TaskTemplate, volumes []string) bool {
	return slices.ContainsFunc(volumes, func(name string) bool {
		writes, _ := t.MountsVolume(name)
		return writes
	})
}

// followsOnNode reports whether the successor of an outdated task pulls its image on the same node, and starts
// there when the task has stopped. Other successors that must not overlap wait for their turn at a volume, or are
// held back by the scheduler.
func (o *observed) followsOnNode(t *v1.Task) bool {
	n := o.named[t.Spec.Node]
	if n == nil || o.shouldLeaveDisk(t) {
		return false
	}
	if o.updatesInPlace() {
		return true
	}
	apart := v1.WhyStopsFirst(o.svc, t, &o.svc.Spec.TaskTemplate)
	takesIt := !n.Spec.Unschedulable || t.Spec.OnlyNode != ""
	return takesIt && apart != "" && apart != v1.StopUnlessListening && !o.writesFirst(t)
}

// runsElsewhere reports whether its data takes a successor to another node, where it cannot wait for the older task.
func (o *observed) runsElsewhere(successor, older *v1.Task) bool {
	return o.dataElsewhere(successor, older.Spec.Node) || o.hostPathElsewhere(successor, older.Spec.Node)
}

// dataElsewhere reports whether a task has a volume or a host path on another node than the given one.
func (o *observed) dataElsewhere(t *v1.Task, node string) bool {
	if required := v1.RequiredNode(t); required != "" && required != node {
		return true
	}
	for name := range t.Spec.Volumes() {
		if v, ok := o.volume(name); ok && cmp.Or(v.Status.Node, v.Spec.Node, node) != node {
			return true
		}
	}
	return false
}

// hostPathElsewhere reports whether a new task has to leave a node that does not allow its host paths, and can.
func (o *observed) hostPathElsewhere(next *v1.Task, node string) bool {
	if n := o.named[node]; n == nil || next.Spec.RefusedHostPath(n) == "" {
		return false
	}
	isTied := v1.RequiredNode(next) != "" || o.nodeOfVolumes(next) != ""
	if isTied {
		return false
	}
	return slices.ContainsFunc(o.nodes, func(n *v1.Node) bool {
		isAvailable := n.Status.State == v1.NodeReady && !n.Spec.Unschedulable
		return isAvailable && o.placement.unfit[n.Metadata.Name] == "" && next.Spec.RefusedHostPath(n) == ""
	})
}

// nodeOfVolumes returns the node to which its volumes tie a task, or "".
func (o *observed) nodeOfVolumes(t *v1.Task) (node string) {
	for _, name := range slices.Sorted(maps.Keys(t.Spec.Volumes())) {
		if v, ok := o.volume(name); ok {
			node = cmp.Or(node, v.Status.Node, v.Spec.Node)
		}
	}
	return node
}
