package upgrades

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

func (r *run) first(match func(*v1.Node) bool) *v1.Node {
	if i := slices.IndexFunc(r.nodes, match); i >= 0 {
		return r.nodes[i]
	}
	return nil
}

func (r *run) where(match func(*v1.Node) bool) []*v1.Node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *v1.Node) bool { return !match(n) })
}

// restarting returns the node that has the turn, unless it is away, or is stuck and has no vote to lose.
func (r *run) restarting() *v1.Node {
	return r.first(func(n *v1.Node) bool {
		if cannotGoBack(n) && !votes(n) {
			return false
		}
		return v1.HasUpgradeTurn(n) && !isAway(n)
	})
}

// cannotGoBack reports whether a node refuses its order to go back, as it does while it cannot write to its disk.
func cannotGoBack(n *v1.Node) bool {
	return n.Status.UpgradeOrder.Step == v1.UpgradeRevert && v1.UpgradeStateOf(n) == v1.UpgradeRefused
}

// stateOf returns how far a node has come in the present attempt.
func (r *run) stateOf(n *v1.Node) v1.UpgradeState {
	if n.Status.UpgradeOrder.Attempt != r.status.Attempt {
		return ""
	}
	return v1.UpgradeStateOf(n)
}

func (r *run) isStaged(n *v1.Node) bool {
	return r.stateOf(n) == v1.UpgradeStaged && n.Status.State == v1.NodeReady
}

// hasPassed reports whether a node is through its probation, and waits for the confirmation.
func (r *run) hasPassed(n *v1.Node) bool {
	return r.stateOf(n) == v1.UpgradePassed && r.runsWanted(n) && isUnconfirmed(n) && !v1.HasUpgradeTurn(n)
}

// hasGivenUpTurn reports whether the trial of a node could not begin, or an outage has ended it.
func (r *run) hasGivenUpTurn(n *v1.Node) bool {
	return n.Status.UpgradeOrder.Step == v1.UpgradeTry && r.stateOf(n) == v1.UpgradeReverted
}

// runsMislabeled reports whether the program that has passed on a node has another version than its release.
// A node that has left the program may still report Passed for a moment, but it has no fallback then.
func (r *run) runsMislabeled(n *v1.Node) bool {
	return r.stateOf(n) == v1.UpgradePassed && n.Status.FallbackVersion != "" && !r.runsWanted(n)
}

func (r *run) runsWanted(n *v1.Node) bool { return n.Status.Version == r.status.Version }

func (r *run) runsForGood(n *v1.Node) bool { return r.runsWanted(n) && !isUnconfirmed(n) }

func (r *run) isUpgraded(n *v1.Node) bool {
	if isConfirming(n) {
		return r.runsWanted(n)
	}
	runsNewer := r.stateOf(n) == v1.UpgradeCurrent && !isUnconfirmed(n)
	return r.hasPassed(n) || r.runsForGood(n) || runsNewer
}

func (r *run) isPending(n *v1.Node) bool { return !r.isUpgraded(n) && !isAway(n) }

// mustGoBack reports whether a node runs an unconfirmed program, or is about to, that it has to leave for its old one.
// If yet another version is wanted, a node that has finished its turn changes to that directly.
func (r *run) mustGoBack(n *v1.Node) bool {
	order := n.Status.UpgradeOrder
	switch {
	case !isUnconfirmed(n), isConfirming(n):
		return false
	case r.status.Phase == v1.UpgradeConfirmed && r.hasPassed(n):
		return false
	case r.isStopped():
		return true
	case v1.HasUpgradeTurn(n):
		return order.Step == v1.UpgradeRevert || order.Attempt != r.status.Attempt
	}
	return n.Status.FallbackVersion == r.status.Version || r.stateOf(n) == v1.UpgradeCurrent
}

// isUnconfirmed reports whether a node runs an unconfirmed program, or may begin to at any moment.
func isUnconfirmed(n *v1.Node) bool { return n.Status.FallbackVersion != "" || v1.HasUpgradeTurn(n) }

// isConfirming reports whether a node has yet to carry out the order to keep its program.
func isConfirming(n *v1.Node) bool {
	st := &n.Status
	return st.UpgradeOrder.Step == v1.UpgradeConfirm && st.FallbackVersion != "" && st.Version == st.UpgradeOrder.Version
}

// isAway reports whether a node is Down, or has joined without ever starting.
func isAway(n *v1.Node) bool { return n.Status.State == v1.NodeDown || n.Status.State == "" }

func votes(n *v1.Node) bool { return policy.Votes(n) }
