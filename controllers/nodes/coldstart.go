package nodes

import (
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// isBooting reports whether a node that is not heard gets time to boot. The first leader after a cold start says so in the node's
// condition, so that its successors wait, too. It does not before the node is overdue: perhaps only the managers were off.
func (c Controller) isBooting(n *v1.Node, overdue bool) bool {
	switch reason := n.Status.Conditions.Find(v1.ConditionReady).Reason; {
	case n.Status.State != v1.NodeReady && n.Status.State != v1.NodeSuspect, reason == v1.ReasonRecovered:
		return false
	default:
		return reason == v1.ReasonBooting || overdue && c.Liveness.MayBeBooting(n.Metadata.Name)
	}
}

// judgeBooting returns the verdict on a node that has had some time to boot.
func judgeBooting(waited time.Duration, times v1.ClusterSpec) verdict {
	grace := times.EffectiveBootGrace()
	if waited >= grace {
		return verdict{state: v1.NodeDown, ready: meta.Condition{Type: v1.ConditionReady, Status: meta.False, Reason: "Down",
			Message: fmt.Sprintf("no heartbeat for %s since a cold start; its tasks are replaced elsewhere", grace)}}
	}
	return verdict{state: v1.NodeSuspect, until: grace - max(waited, 0), ready: meta.Condition{Type: v1.ConditionReady, Status: meta.Unknown,
		Reason: v1.ReasonBooting, Message: fmt.Sprintf("no heartbeat since a cold start; it has %s to boot before its tasks are replaced (bootGrace)", grace)}}
}
