package placement

import (
	"time"

	v1 "warren.io/warren/apis/v1"
)

// This file has what the reconciler and the scheduler agree on about stand-ins. A stand-in is the successor of a
// task whose node is down or cannot run it. The task keeps its slot until the stand-in has a node, so a task that has
// nowhere else to go is not restarted when its node returns.

const annotationStandIn = "warren.io/stands-in-for"

// MarkStandIn makes next the stand-in of t.
func MarkStandIn(next, t *v1.Task) { next.Metadata.Annotate(annotationStandIn, t.Metadata.Name) }

// StandsInFor returns the name of the task for which t was created as a stand-in, or "".
func StandsInFor(t *v1.Task) string { return t.Metadata.Annotations[annotationStandIn] }

// NeedsStandIn reports whether the node of a task keeps it from serving. n is nil if the node is gone.
func NeedsStandIn(t *v1.Task, n *v1.Node) bool {
	return n == nil || n.Status.State == v1.NodeDown || FailsWithDisk(t, n)
}

// FailsWithDisk reports whether a task that should run does not, while its node cannot write.
func FailsWithDisk(t *v1.Task, n *v1.Node) bool {
	return v1.DiskFaultOf(n).Reason != "" && !t.Status.Ready && !t.Status.Phase.Terminal()
}

// StandInPatience reports whether the nodeLoss of a service has its tasks wait for a node that is down, and for how much
// longer. The time is 0 if the wait has no end.
func StandInPatience(svc *v1.Service, n *v1.Node, now time.Time) (left time.Duration, waits bool) {
	loss := svc.Spec.NodeLoss
	if loss == nil || loss.Action == v1.Keep {
		return 0, loss != nil
	}
	downSince := n.Status.Conditions.Find(v1.ConditionReady).TransitionTime
	left = max(downSince.Add(time.Duration(loss.After)).Sub(now), 0)
	return left, left > 0
}
