package volumes

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// A failover is a move to the standby in which the old node has no part. From its first commit on, the managers
// renew no lease of the volume. The standby reports its copy as arrived when the last lease has expired, which
// takes the place of the old node's guarantee that nobody writes.

// planFailover begins, completes or cancels a failover, given the results of failoverPhase.
func (p *planner) planFailover(v *Volume, phase v1.VolumeMovePhase, why string, next *step) {
	at, to, m := v.Status.Node, v.Status.Standby.Node, &next.move
	switch {
	case phase == "": // the node is back, or the standby cannot take over any more
		newTurn(m)
		m.To, m.Phase = "", ""
		next.announce("FailoverCancelled", "its data stays on node "+at)
	case phase != m.Phase:
		newTurn(m)
		m.Turn = max(m.Turn, int64(p.tx.Revision())) // later than any turn that a recovered cluster has forgotten
		if m.To != "" {
			addLeftover(m, m.To) // of the move that this interrupts
		}
		m.To, m.Phase = to, phase
		next.warn("FailingOver", fmt.Sprintf("its standby on node %s is taking over, %s", to, why))
	case p.hasArrived(v):
		newTurn(m)
		next.node, m.To, m.Phase = to, "", ""
		message := fmt.Sprintf("its data is on node %s now, as it was at %s; what was written later is only on node %s",
			to, v.Status.Standby.Copy.Time.UTC().Format(time.RFC3339), at)
		if v.Status.Standby.PredatesRestore() {
			message += "; that may undo the last restore or reset"
		}
		next.warn("FailedOver", message)
	}
}

// failoverPhase returns the phase in which a volume goes to its standby without its node, and why. It is "" if it
// does not.
func (p *planner) failoverPhase(v *Volume) (v1.VolumeMovePhase, string) {
	to := v.Status.Standby.Node
	switch {
	case p.nodeNamed(to) == nil || v.Status.Step.Turn != 0:
		return "", ""
	case p.tornCopies(v) != "":
		return "", ""
	case slices.ContainsFunc(p.setOf(v), func(x *Volume) bool { return x.promoted == to }):
		return v1.MovePromoting, "as requested"
	}
	if cause := p.failoverCause(v); cause != "" {
		return v1.MoveFailingOver, fmt.Sprintf("since node %s %s", v.Status.Node, cause)
	}
	return "", ""
}

// failoverCause returns why a volume has to fail over by itself, or "" if it does not or cannot.
func (p *planner) failoverCause(v *Volume) (cause string) {
	for _, x := range p.companions(v) {
		st := &x.Status.Standby
		// Once it has begun, a writer can go beyond maxLoss only with the consent of the standby.
		begun := x.Status.Move.Phase == v1.MoveFailingOver && !st.Copy.Outdated
		wanted := x.Spec.Standby.MaxLoss != 0 && x.Spec.Standby.MaxLoss >= st.MaxLoss && x.Metadata.Deleted.IsZero()
		if !wanted || !begun && !st.Fenceable() {
			return ""
		}
		if why := p.failure(x); why != "" {
			cause = why
		}
	}
	if cause == "" || !p.canSwitch(v) {
		return ""
	}
	return cause
}

// canSwitch reports whether the standby has what the tasks of a volume need.
func (p *planner) canSwitch(v *Volume) bool {
	for _, x := range p.companions(v) {
		_, hasCopy := x.Status.Standby.CopyTime(p.tx.Now())
		if !hasCopy || len(x.Status.Standby.MissingImages) > 0 || x.Status.Step.Turn != 0 {
			return false
		}
	}
	return p.switchObstacle(v, v.Status.Standby.Node) == ""
}

// hasArrived reports whether the standby is ready to take over all volumes that are on their way there with v.
func (p *planner) hasArrived(v *Volume) bool {
	for _, x := range p.setOf(v) {
		if phase, _ := p.failoverPhase(x); phase == "" || phase != x.Status.Move.Phase { // it would stay behind
			return false
		}
	}
	for _, x := range p.companions(v) {
		m := &x.Status.Move
		goesAlong := m.Forced() || v.Status.Move.Phase == v1.MoveFailingOver
		if goesAlong && (!m.Forced() || m.Arrived != m.Turn) {
			return false
		}
	}
	return p.isReady(v.Status.Move.To)
}

// failure returns why the node of a volume cannot serve it, as a clause that follows the node's name, or "".
func (p *planner) failure(v *Volume) string {
	switch n := p.nodeNamed(v.Status.Node); {
	case n == nil:
		return "is gone"
	case n.Status.State == v1.NodeDown:
		return "is down"
	case slices.Contains(brokenDisk, v1.DiskFaultOf(n).Reason), slices.Contains(brokenDisk, diskFaultOf(v.Volume)):
		return "has a faulty disk"
	case v1.DataMissing(v.Volume):
		return "has lost the data"
	case p.hasLostLease(v, n):
		return "is silent, and the lease of its writers has expired"
	}
	return ""
}

// works reports whether the node of a volume is known to have its data now.
func (p *planner) works(v *Volume) bool { return p.isReady(v.Status.Node) && p.failure(v) == "" }

// brokenDisk are the faults that another node cures. The data that has filled one disk would fill the next.
var brokenDisk = []v1.DiskFaultReason{v1.DiskReadOnly, v1.DiskStalled, v1.DiskIOError, v1.ReasonDamaged}

func diskFaultOf(v *v1.Volume) v1.DiskFaultReason {
	if c := v.Status.Conditions.Find(v1.ConditionDiskFault); c.Status == meta.True {
		return v1.DiskFaultReason(c.Reason)
	}
	return ""
}

// noAutomaticFailover returns why the cluster cannot fail over between two nodes by itself, or "". Writers then
// need no lease: it would stop them when the standby fails, or be of no use when their own node does.
func (p *planner) noAutomaticFailover(pair ...string) string {
	var managers []string
	for _, n := range p.nodes {
		if n.Status.Role == v1.RoleManager && n.Spec.ManagerMode != v1.ManagerStandby { // which has no vote
			managers = append(managers, n.Metadata.Name)
		}
	}
	for _, node := range pair {
		if len(managers) < 3 && slices.Contains(managers, node) {
			return fmt.Sprintf("the managers have no majority without node %s; automatic failover needs three, of which "+
				"one can be a witness: warrenctl help two-machines", node)
		}
	}
	return ""
}

// manualCompanion names a volume without which v does not fail over, and which never does by itself.
func (p *planner) manualCompanion(v *Volume) string {
	group, _ := p.groupOf(v)
	for _, other := range group {
		if other.Spec.Standby.Failover != v1.FailoverAutomatic {
			return fmt.Sprintf("its tasks also need volume %s, which has no automatic failover", other.Metadata.Name)
		}
	}
	return ""
}
