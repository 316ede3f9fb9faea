package v1

import "warren.io/warren/apis/meta"

// UpgradeOrder is what the leader wants a node to do for an Upgrade. Without one, a node keeps its program.
type UpgradeOrder struct {
	// Attempt, Version and Image are those in the status of the Upgrade.
	Attempt string `json:"attempt,omitempty"`
	Version string `json:"version,omitempty"`
	Image   string `json:"image,omitempty"`
	// Step is Fetch, Try, Confirm or Revert.
	Step UpgradeStep `json:"step,omitempty"`
	// Probation is how long the program must work before the node reports Passed.
	Probation meta.Duration `json:"probation,omitempty"`
}

// UpgradeStep is a step in the upgrade of a node.
type UpgradeStep string

// The values of UpgradeStep.
const (
	// UpgradeFetch gets the program and checks it. The answer is Staged, Refused or Current.
	UpgradeFetch UpgradeStep = "Fetch"
	// UpgradeTry runs the program under the guard of the last confirmed one, in place of any other unconfirmed one.
	// The answer is Passed, Failed, Refused, or Reverted if an outage has ended the trial.
	// A program that has failed is not tried again in the same attempt.
	UpgradeTry UpgradeStep = "Try"
	// UpgradeConfirm keeps the running program for good, if it has the order's version. The answer is Current.
	UpgradeConfirm UpgradeStep = "Confirm"
	// UpgradeRevert returns from any unconfirmed program to the last confirmed one. The answer is Reverted.
	UpgradeRevert UpgradeStep = "Revert"
)

// UpgradeReport is a node's answer to its order.
type UpgradeReport struct {
	// Attempt is that of the order.
	Attempt string `json:"attempt,omitempty"`
	// State is Fetching, Refused, Staged, Trying, Passed, Failed, Reverted or Current.
	State UpgradeState `json:"state,omitempty"`
	// Reason is NotImported if the node has refused because no node has the release.
	Reason string `json:"reason,omitempty"`
	// Message gives the cause of Refused and Failed.
	Message string `json:"message,omitempty"`
}

// UpgradeState is how far the upgrade of a node has come.
type UpgradeState string

// The values of UpgradeState.
const (
	UpgradeFetching UpgradeState = "Fetching"
	UpgradeRefused  UpgradeState = "Refused"  // no key, image or room, or a bad signature; the node tries again by itself
	UpgradeStaged   UpgradeState = "Staged"   // the program is on the disk, and checked
	UpgradeTrying   UpgradeState = "Trying"   // the program starts, or is on probation
	UpgradePassed   UpgradeState = "Passed"   // the program has passed its probation, and is still guarded
	UpgradeFailed   UpgradeState = "Failed"   // the guard has gone back; this stays for the rest of the attempt
	UpgradeReverted UpgradeState = "Reverted" // no unconfirmed program runs, and none is about to
	UpgradeCurrent  UpgradeState = "Current"  // the last confirmed or installed program runs, and is not older
)

// UpgradeStateOf returns a node's answer to its present order, or "" if it has given none.
func UpgradeStateOf(n *Node) UpgradeState {
	if n.Status.Upgrade.Attempt != n.Status.UpgradeOrder.Attempt {
		return ""
	}
	return n.Status.Upgrade.State
}

// HasUpgradeTurn reports whether a node was told to change its program, and has not finished that.
func HasUpgradeTurn(n *Node) bool {
	st, state := &n.Status, UpgradeStateOf(n)
	hasEnded := state == UpgradeFailed || state == UpgradeCurrent
	switch st.UpgradeOrder.Step {
	case UpgradeTry:
		hasPassed := state == UpgradePassed && st.Version == st.UpgradeOrder.Version
		return !hasEnded && !hasPassed
	case UpgradeRevert:
		isBack := (hasEnded || state == UpgradeReverted) && st.FallbackVersion == ""
		return !isBack
	default:
		return false
	}
}
