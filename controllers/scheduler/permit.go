package scheduler

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// permit returns what a task has to wait for before it is bound to its node, or nil. Nodes only know their own
// tasks, so none of them could wait for a task elsewhere.
func (r *round) permit(t *v1.Task, n *nodeInfo) *v1.PendingReason {
	if wait := r.waitForLAN(t); wait != nil {
		return wait
	}
	if wait := r.waitForPredecessor(t); wait != nil {
		return wait
	}
	return r.waitForWriter(t, n)
}

// waitForPredecessor holds a task while an earlier one must not overlap with it. The reconciler stops that one when
// it sees the cause.
func (r *round) waitForPredecessor(t *v1.Task) *v1.PendingReason {
	svc, ok := control.Get[v1.Service](r.tx, t.Spec.Service)
	if !ok {
		return nil
	}
	migrates := t.Metadata.Annotations[v1.AnnotationAwaitedBy] != "" // its data may be in a database
	writes := migrates || t.Spec.WritesStorage() || t.Spec.HasWritableSources()
	isUpdating := svc.Status.Rollout != nil && svc.Status.Rollout.Phase != v1.RolloutComplete
	if !writes && !isUpdating {
		return nil // saves the search for most tasks
	}
	for _, old := range control.Where[v1.Task](r.tx, v1.ByService, t.Spec.Service) {
		if !precedes(old, t) || !r.cluster.mayRun(old) {
			continue
		}
		isStopping := old.Status.PID != 0 && !old.Metadata.Deleted.IsZero()
		if migrates && isStopping {
			return because(v1.CausePredecessor, "waits until migration %s has stopped", old.Metadata.Name)
		}
		if svc.Spec.KeepsApart(&old.Spec.TaskTemplate, &t.Spec.TaskTemplate) && !r.cluster.waitsOnNode(t, old) {
			return because(v1.CausePredecessor,
				"waits until %s has stopped, since the service writes a volume or a host path", old.Metadata.Name)
		}
		maySave := old.Spec.HasWritableSources() && svc.Spec.EffectiveUpdate().Order != v1.StartFirst
		if maySave && !r.cluster.waitsOnNode(t, old) {
			return because(v1.CausePredecessor, "waits until %s has stopped, which may write to its uploaded files", old.Metadata.Name)
		}
	}
	return nil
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
func (c *clusterInfo) waitsOnNode(t, old *v1.Task) bool {
	follows := t.Metadata.Annotations[v1.AnnotationFollowsOn] == old.Spec.Node && v1.SameSlot(old, t)
	return follows || c.volumes.Excludes(t, old)
}
