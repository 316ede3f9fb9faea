package upgrade

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle/release"
)

// Node is the situation of a running node.
type Node struct {
	State
	// Base is the installed or confirmed program. It runs unless there is a Trial.
	Base Program
}

// Action is a step that a node takes for an order.
type Action int

// The values of Action. The node plans again after each.
const (
	Wait    Action = iota
	Fetch          // get the program, and save it as State.Staged
	Save           // save Plan.Next
	Restart        // save Plan.Next, and change to the program that it names
)

// Plan is what a node reports now, and does next.
type Plan struct {
	Report v1.UpgradeReport
	Action Action
	Next   State
}

// Fallback returns the version to which the node can go back, or "".
func (n *Node) Fallback() string {
	if !n.Trial.Exists() {
		return ""
	}
	return n.Base.Version
}

// Saved takes a state that is on disk, and needs no restart.
func (n *Node) Saved(s State) {
	if n.Trial.Exists() && s.Confirmed.Dir == n.Trial.Dir {
		n.Base = s.Confirmed
	}
	n.State = s
}

// Plan decides about an order.
func (n *Node) Plan(order v1.UpgradeOrder) Plan {
	p := Plan{Next: n.State}
	state := n.decide(order, &p)
	if state == "" {
		return p
	}
	p.Report = v1.UpgradeReport{Attempt: order.Attempt, State: state}
	isBack := state == v1.UpgradeFailed || state == v1.UpgradeReverted
	if isBack && n.Setback.Attempt == order.Attempt {
		p.Report.Message = n.Setback.Message
	}
	return p
}

func (n *Node) decide(order v1.UpgradeOrder, p *Plan) v1.UpgradeState {
	hasFailed := n.Setback.Attempt == order.Attempt && n.Setback.Blame >= Certain
	switch {
	case order.Step == "":
		if n.Staged.Exists() {
			p.Action = Save
			p.Next.Staged = Program{}
		}
		return ""
	case order.Step == v1.UpgradeRevert && n.Trial.Exists():
		p.Action = Restart
		p.Next.Trial = Trial{}
		return v1.UpgradeTrying
	case hasFailed && !n.isCurrent(order):
		return v1.UpgradeFailed
	case order.Step == v1.UpgradeRevert:
		return v1.UpgradeReverted
	case n.isCurrent(order):
		return v1.UpgradeCurrent
	case order.Step == v1.UpgradeConfirm:
		return n.confirm(order, p)
	case order.Step == v1.UpgradeFetch, order.Step == v1.UpgradeTry:
		return n.advance(order, p)
	default: // a step of a later release
		return ""
	}
}

func (n *Node) confirm(order v1.UpgradeOrder, p *Plan) v1.UpgradeState {
	switch {
	case !n.Trial.Exists():
		return v1.UpgradeReverted
	case n.Trial.Version != order.Version:
		return ""
	}
	p.Action = Save
	p.Next = State{Confirmed: n.Trial.Program}
	return n.trialState()
}

func (n *Node) advance(order v1.UpgradeOrder, p *Plan) v1.UpgradeState {
	switch {
	case n.Trial.isFor(order):
		return n.trialState()
	case n.Setback.Attempt == order.Attempt && n.Setback.Withdrawn:
		// After an outage, all nodes may still have their orders to try. They must not restart together.
		if order.Step == v1.UpgradeFetch {
			p.Action = Save
			p.Next.Setback.Withdrawn = false
		}
		return v1.UpgradeReverted
	case !n.isStaged(order) || n.Staged.Dir == "":
		p.Action = Fetch
		return v1.UpgradeFetching
	case order.Step == v1.UpgradeFetch:
		return v1.UpgradeStaged
	}
	p.Action = Restart
	p.Next.Trial = Trial{Program: n.Staged, Probation: order.Probation}
	return v1.UpgradeTrying
}

func (n *Node) trialState() v1.UpgradeState {
	if n.Trial.Passed {
		return v1.UpgradePassed
	}
	return v1.UpgradeTrying
}

// isCurrent reports whether the ordered version is known to be no newer than Base.
// Two builds of one release can be compared only after a fetch.
func (n *Node) isCurrent(order v1.UpgradeOrder) bool {
	if n.isStaged(order) {
		return !n.Staged.Supersedes(n.Base.Build())
	}
	isOlder := release.Compare(release.Build{Version: order.Version}, release.Build{Version: n.Base.Version}) < 0
	return isOlder || order.Version == n.Base.Version
}

func (n *Node) isStaged(order v1.UpgradeOrder) bool {
	return n.Staged.isFor(order) && n.Staged.Image == order.Image
}

func (p Program) isFor(order v1.UpgradeOrder) bool {
	return p.Exists() && p.Attempt == order.Attempt && p.Version == order.Version
}
