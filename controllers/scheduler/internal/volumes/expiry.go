package volumes

import (
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// hasLostLease reports whether a volume with a short lease need not wait until its node is Down: both the leader and
// the standby miss the node. That only begins the failover; the standby still waits until no writer can be left.
func (p *planner) hasLostLease(v *Volume, n *v1.Node) bool {
	st := &v.Status.Standby
	isReported := st.Copy.Turn == st.Turn && st.Copy.Message == v1.StandbyLeaseExpired
	if !isReported || !isMissing(n) || !p.isReady(st.Node) {
		return false
	}
	// A standby that has just returned may have shared the outage, and the node gets the time to return, too.
	hasStayed := readiness(p.nodeNamed(st.Node)).TransitionTime.Before(readiness(n).TransitionTime)
	hasBegun := v.Status.Move.Phase == v1.MoveFailingOver // a later leader may have dated both nodes anew
	return (hasStayed || hasBegun) && !p.ridesOutOutages()
}

func readiness(n *v1.Node) meta.Condition { return n.Status.Conditions.Find(v1.ConditionReady) }

// isMissing reports whether a node is Suspect, and nothing is known that would give it more time than downAfter.
func isMissing(n *v1.Node) bool {
	isExcused := n.Status.Stopped || v1.HasUpgradeTurn(n)
	return n.Status.State == v1.NodeSuspect && readiness(n).Reason == "Silent" && !isExcused
}

// ridesOutOutages reports whether the cluster gives silent nodes more time than usual, as on links that often fail.
func (p *planner) ridesOutOutages() bool {
	cluster, ok := control.Get[v1.Cluster](p.tx, v1.ClusterName)
	return ok && time.Duration(cluster.Spec.DownAfter) > v1.DefaultDownAfter
}
