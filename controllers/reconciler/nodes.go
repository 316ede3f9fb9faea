package reconciler

import (
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// sameNode is false if a node's drain, disk, release or labels change: services may lose tasks, and global ones gain or
// lose a slot.
func sameNode(a, b *v1.Node) bool {
	return a.Spec == b.Spec && a.Status.DiskFault.Reason == b.Status.DiskFault.Reason &&
		v1.SameFeatures(a, b) && v1.SamePlacementAttributes(a, b)
}

// sameState is false if a node falls silent or is heard again.
func sameState(old, new meta.Object) bool {
	a, b := old.(*v1.Node), new.(*v1.Node)
	return a.Status.State == b.Status.State && v1.IsOverdue(a) == v1.IsOverdue(b) && stateSince(a).Equal(stateSince(b))
}

// stateSince returns when a node entered its state.
func stateSince(n *v1.Node) time.Time {
	return n.Status.Conditions.Find(v1.ConditionReady).TransitionTime
}

// concernedByState returns the services that have a task on a node, or may be waiting for one. A silent node is often
// the sign of an overloaded leader, which must not answer it with a reconcile of everything.
func concernedByState(s *control.Snapshot, node meta.Key) []string {
	hasFault := func(n *v1.Node) bool { return n.Status.DiskFault.Reason != "" }
	if len(trigger.Names(s, v1.NodeKind, hasFault)) > 0 { // also a ready task may be waiting to leave that node
		return control.All
	}
	return append(trigger.ServicesOn(s, node), trigger.Names(s, v1.ServiceKind, isUnsettled)...)
}

// isUnsettled is false for a service that depends on nothing but the nodes on which its tasks run.
func isUnsettled(svc *v1.Service) bool {
	st := &svc.Status
	moving, _ := v1.MovingTask(svc)
	isUpdating := st.Rollout != nil && (st.Rollout.Phase != v1.RolloutComplete || st.Rollout.Probation)
	isComplete := st.Tasks == st.Desired && st.Ready == st.Desired && st.Updated == st.Desired
	follows := len(svc.Spec.DependsOn) > 0 || svc.Spec.NamespaceOwner() != ""
	return svc.Spec.Mode == v1.Global || moving != "" || isUpdating || !isComplete || follows
}
