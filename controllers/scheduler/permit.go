package scheduler

import (
	"cmp"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// permit returns what a task has to wait for before it is bound to its node, or nil. Nodes only know their own
// tasks, so none of them could wait for a task elsewhere.
func (r *round) permit(t *v1.Task, n *nodeInfo) *v1.PendingReason {
	if wait := r.waitForLAN(t); wait != nil {
		return wait
	}
	if wait := r.waitForPredecessor(t, n); wait != nil {
		return wait
	}
	if wait := r.waitForWriter(t, n); wait != nil {
		return wait
	}
	return r.waitForRenamed(t)
}

// waitForPredecessor holds a task while an earlier one must not overlap with it. The reconciler stops that one when
// it sees the cause.
func (r *round) waitForPredecessor(t *v1.Task, n *nodeInfo) *v1.PendingReason {
	svc, ok := control.Get[v1.Service](r.tx, t.Spec.Service)
	if !ok {
		return nil
	}
	migrates := policy.IsMigration(t) // its data may be in a database
	isUpdating := svc.Status.Rollout != nil && svc.Status.Rollout.Phase != v1.RolloutComplete
	if !migrates && !isUpdating && !runsAlone(svc, t) {
		return nil // saves the search for most tasks
	}
	for _, old := range control.Where[v1.Task](r.tx, v1.ByService, t.Spec.Service) {
		if !precedes(old, t) {
			continue
		}
		isStopping := old.Status.PID != 0 && !old.Metadata.Deleted.IsZero()
		isStopping = isStopping && !policy.IsStranded(r.tx, old)
		if migrates && isStopping && r.cluster.mayRun(old) {
			return because(v1.CausePredecessor, "waits until migration %s has stopped", old.Metadata.Name)
		}
		apart := v1.WhyStopsFirst(svc, old, &t.Spec.TaskTemplate)
		switch {
		case apart == "" || r.cluster.waitsOnNode(t, old, n, apart):
		case r.cluster.mayRun(old):
			return because(v1.CausePredecessor, "waits until %s has stopped, since %s", old.Metadata.Name, apart)
		case r.outlastsNode(svc, old):
			return because(v1.CausePredecessor, "%s may still run, although node %s is down, and spec.nodeLoss says to wait; "+
				"if that is switched off, run: warrenctl node drain %[2]s --force", old.Metadata.Name, old.Spec.Node)
		}
	}
	return nil
}

// runsAlone reports whether a task has to stop before a successor like itself starts.
func runsAlone(svc *v1.Service, t *v1.Task) bool {
	return v1.WhyStopsFirst(svc, t, &t.Spec.TaskTemplate) != ""
}

// outlastsNode reports whether a task on a node that is down has to be waited for, as the nodeLoss of its service asks.
// A volume that has left the node says that the task is given up.
func (r *round) outlastsNode(svc *v1.Service, t *v1.Task) bool {
	n := r.cluster.nodeOf(t)
	if n == nil || n.Spec.Drain != "" || t.Status.Phase.Terminal() || len(t.Spec.Volumes()) > 0 {
		return false
	}
	left, waits := placement.StandInPatience(svc, n, r.tx.Now())
	r.tx.RequeueAfter(left)
	return waits
}

// precedes reports whether t takes the place of old, also after their service was created again.
func precedes(old, t *v1.Task) bool {
	a, b := &old.Spec, &t.Spec
	sameSlot := a.Slot == b.Slot && a.OnlyNode == b.OnlyNode
	modeChanged := (a.OnlyNode == "") != (b.OnlyNode == "")
	return old.Metadata.UID < t.Metadata.UID && (sameSlot || modeChanged)
}

// mayRun reports whether a task is worth waiting for. A node that is down may never report its end.
func (c *clusterInfo) mayRun(t *v1.Task) bool {
	n := c.nodesByName[t.Spec.Node]
	return n.exists() && n.node.Status.State != v1.NodeDown && !t.Status.Phase.Terminal()
}

// waitsOnNode reports whether a task waits for the end of old after it has got a node, and pulls its image
// meanwhile.
func (c *clusterInfo) waitsOnNode(t, old *v1.Task, n *nodeInfo, apart v1.StopCause) bool {
	on := t.Metadata.Annotations[v1.AnnotationFollowsOn]
	if apart == v1.StopUnlessListening {
		on = cmp.Or(on, t.Metadata.Annotations[v1.AnnotationFollowsUnlessListening])
	}
	follows := on == old.Spec.Node && on == n.name && v1.SameSlot(old, t)
	return follows || c.volumes.Excludes(t, old)
}
