package upgrades

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// reserved is the room in a commit for the status, its events, and the order that gives a node its turn.
const reserved = 8

// updateOrders gives the orders that need no turn. Those that do not fit follow in the next run.
func (r *run) updateOrders() {
	for _, n := range r.nodes {
		order := r.orderFor(n)
		if order == n.Status.UpgradeOrder || r.tx.Room()-len(r.tx.Events()) <= reserved {
			continue
		}
		if cause := n.Status.Upgrade.Message; r.hasGivenUpTurn(n) && cause != "" {
			r.tx.Warn(n, "UpgradeInterrupted", "has given up its turn to try %s: %s", r.status.Version, cause)
		}
		r.give(n, order)
	}
}

func (r *run) orderFor(n *v1.Node) v1.UpgradeOrder {
	order := n.Status.UpgradeOrder
	switch {
	case isConfirming(n): // whatever has become of the Upgrade: the other nodes can no longer go back
		return order
	case r.status.Phase == v1.UpgradeConfirmed && r.hasPassed(n):
		return r.order(v1.UpgradeConfirm)
	case r.mustGoBack(n) && v1.HasUpgradeTurn(n):
		return r.revertOrder(n)
	case r.hasGivenUpTurn(n): // without new turns, such nodes would restart together
		return r.order(v1.UpgradeFetch)
	case r.mustGoBack(n), v1.HasUpgradeTurn(n), r.hasPassed(n):
		return order
	case r.isStopped(), r.runsForGood(n):
		return v1.UpgradeOrder{}
	case n.Status.State == v1.NodeReady:
		return r.order(v1.UpgradeFetch)
	}
	return order
}

func (r *run) order(step v1.UpgradeStep) v1.UpgradeOrder {
	order := v1.UpgradeOrder{Attempt: r.status.Attempt, Version: r.status.Version, Image: r.pinnedImage(), Step: step}
	if step == v1.UpgradeTry {
		order.Probation = r.upgrade.Spec.Probation
	}
	return order
}

// pinnedImage adds the digest to an image that was imported. Workers cannot look it up, and other nodes may have
// an earlier import under the same name.
func (r *run) pinnedImage() string {
	image := r.status.Image
	known, ok := control.Get[v1.ImageCopy](r.tx, v1.ImageCopyKey(v1.FullImageName(image)).Name)
	if ok && known.Spec.Imported && v1.ImageDigest(image) == "" {
		return image + "@" + known.Spec.Digest
	}
	return image
}

// revertOrder keeps the attempt of the node, so that a failure that it has yet to report is still recognized.
func (r *run) revertOrder(n *v1.Node) v1.UpgradeOrder {
	order := n.Status.UpgradeOrder
	order.Attempt = cmp.Or(order.Attempt, r.newAttempt())
	order.Step = v1.UpgradeRevert
	return order
}

func (r *run) give(n *v1.Node, order v1.UpgradeOrder) {
	control.Modify(r.tx, n, func(n *v1.Node) { n.Status.UpgradeOrder = order })
}

// goBack gives the turn to a node that has to go back, and reports whether any such node is up.
// It waits neither for the window nor for health, since the new program may be what harms the cluster.
func (r *run) goBack() (v1.UpgradeWait, bool) {
	all := r.where(func(n *v1.Node) bool { return r.mustGoBack(n) && !isAway(n) })
	if len(all) == 0 {
		return v1.UpgradeWait{}, false
	}
	i := slices.IndexFunc(all, func(n *v1.Node) bool { return !cannotGoBack(n) })
	if i < 0 {
		return r.awaitTurn(all[0]), true
	}
	next := all[i]
	if n := r.restarting(); n != nil {
		return r.awaitTurn(n), true
	}
	if wait, held := r.rebootHolds(); held {
		return wait, true
	}
	if wait, held := r.managersHold(next); held {
		return wait, true
	}
	r.give(next, r.revertOrder(next))
	return r.awaitTurn(next), true
}

// goForward gives the turn to one of the pending nodes.
func (r *run) goForward(pending []*v1.Node) v1.UpgradeWait {
	if n := r.restarting(); n != nil {
		return r.awaitTurn(n)
	}
	staged := slices.DeleteFunc(slices.Clone(pending), func(n *v1.Node) bool { return !r.isStaged(n) })
	// A rollout that could not finish does not begin. Latecomers need not wait for each other.
	needsAll := r.status.Phase != v1.UpgradeConfirmed
	if len(staged) == 0 || needsAll && len(staged) < len(pending) {
		return r.awaitProgram(pending)
	}
	next := staged[0]
	for _, holds := range []func() (v1.UpgradeWait, bool){r.pauseHolds, r.windowHolds, r.healthHolds, r.rebootHolds} {
		if wait, held := holds(); held {
			return wait
		}
	}
	if wait, held := r.managersHold(next); held {
		return wait
	}
	if wait, held := r.backupsHold(next); held {
		return wait
	}
	r.give(next, r.order(v1.UpgradeTry))
	return r.awaitTurn(next)
}

func (r *run) awaitTurn(n *v1.Node) v1.UpgradeWait {
	switch {
	case cannotGoBack(n):
		return waitFor(v1.UpgradeWaitRefused, n, "cannot go back: %s", n.Status.Upgrade.Message)
	case r.mustGoBack(n):
		return waitFor(v1.UpgradeWaitRestart, n, "goes back to its old program")
	case r.stateOf(n) == v1.UpgradeRefused:
		return r.awaitProgram([]*v1.Node{n})
	default:
		return waitFor(v1.UpgradeWaitRestart, n, "tries %s", r.status.Version)
	}
}

// awaitProgram says why not all of the nodes are ready for their turns. What needs a person comes first.
func (r *run) awaitProgram(nodes []*v1.Node) (wait v1.UpgradeWait) {
	for _, n := range nodes {
		switch {
		case r.stateOf(n) == v1.UpgradeRefused:
			return waitFor(v1.UpgradeWaitRefused, n, "cannot run %s: %s", r.status.Version, n.Status.Upgrade.Message)
		case wait.Reason != "", r.isStaged(n):
		case n.Status.State != v1.NodeReady:
			wait = waitFor(v1.UpgradeWaitUnhealthy, n, "does not answer")
		default:
			wait = waitFor(v1.UpgradeWaitDownload, n, "fetches %s", r.status.Version)
		}
	}
	return wait
}
