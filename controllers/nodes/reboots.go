package nodes

import (
	"context"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/batches"
	"warren.io/warren/runtime/policy/health"
)

// This file gives the nodes whose operating system wants a reboot their turns, one at a time and in their windows.

const (
	// healthInterval is how often an obstacle is looked at again while a window is open.
	healthInterval = 5 * time.Second
	// clockInterval bounds a wait for a time of day, since the clock may be corrected meanwhile.
	clockInterval = 10 * time.Minute
	// settleTime is how long a node that is back keeps the turn. Until then, the status of its tasks may be from before.
	settleTime = 30 * time.Second
	// overdueAfter is how long a reboot may take on a node that is still heard. Tasks have 10 minutes to stop.
	overdueAfter = 15 * time.Minute
)

// Reboots has a single work item.
type Reboots struct {
	// Self is the leader's node. It reboots last, so that the lead changes only once.
	Self   string
	Memory *RebootMemory
}

// RebootMemory has since when this leader has seen the node with the turn as it is now. Stored times come from other clocks.
type RebootMemory struct {
	seen  sighting
	since time.Time
}

type sighting struct {
	boot    string
	isReady bool
}

// Contract implements control.Controller.
func (Reboots) Contract() control.Contract {
	return control.Contract{
		Name: "reboots", Runs: control.OnLeader,
		Reads:  health.Reads([]control.Input{control.On(ifConcerned), {Kind: "Relay"}, {Kind: "Trial", Items: control.NoItems}}),
		Writes: []string{"Node.status.rebootOrder", "Relay.metadata.annotations"},
	}
}

func ifConcerned(old, new *v1.Node) []string {
	isConcerned := func(n *v1.Node) bool {
		return n != nil && (v1.HasRebootTurn(n) || !n.Status.Reboot.RequiredSince.IsZero())
	}
	if isConcerned(old) || isConcerned(new) {
		return control.One(old, new)
	}
	return nil
}

// Reconcile implements control.Controller.
func (c Reboots) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	nodes := control.List[v1.Node](tx)
	n, order := c.nextOrder(tx, nodes)
	if relay, ok := control.Get[v1.Relay](tx, v1.RelayName); ok && !askRelay(tx, relay, n, order, nodes) {
		order = v1.RebootOrder{}
	}
	if n != nil {
		giveTurn(tx, n, order)
	}
	return tx.Result(), nil
}

// nextOrder returns the node that has or gets the turn, or nil, and its order as far as this cluster decides it.
func (c Reboots) nextOrder(tx *control.Tx, nodes []*v1.Node) (*v1.Node, v1.RebootOrder) {
	if i := slices.IndexFunc(nodes, v1.HasRebootTurn); i >= 0 {
		return nodes[i], c.follow(tx, nodes[i])
	}
	*c.Memory = RebootMemory{}
	slices.SortStableFunc(nodes, func(a, b *v1.Node) int { return c.rank(a) - c.rank(b) })
	for _, n := range nodes {
		if order := orderFor(tx, n); order.Boot != "" {
			return n, order
		}
	}
	return nil, v1.RebootOrder{}
}

// askRelay reports whether a node may have its order. The request for the relay changes in the same commit as the
// order, so a turn is never returned as unused by a node that has just begun.
func askRelay(tx *control.Tx, relay *v1.Relay, n *v1.Node, order v1.RebootOrder, nodes []*v1.Node) (allowed bool) {
	turns := batches.SiteOf(relay)
	begun := n != nil && hasBegun(n)
	if begun {
		turns.Begin(n)
	}
	if order.Boot == "" {
		turns.End(nodes)
	} else {
		allowed = begun || turns.Ask(n, nodes, tx.Now())
	}
	control.Modify(tx, relay, turns.Store)
	return allowed
}

// hasBegun reports whether the node with the turn reboots, or is back.
func hasBegun(n *v1.Node) bool {
	boot := n.Status.Reboot.Boot
	return v1.IsRebooting(n) || v1.HasRebootTurn(n) && boot != "" && boot != n.Status.RebootOrder.Boot
}

// rank puts those nodes first whose failure costs least.
func (c Reboots) rank(n *v1.Node) int {
	switch {
	case !policy.Votes(n):
		return 0
	case n.Metadata.Name != c.Self:
		return 1
	}
	return 2
}

func giveTurn(tx *control.Tx, n *v1.Node, order v1.RebootOrder) {
	if order != n.Status.RebootOrder {
		control.Modify(tx, n, func(n *v1.Node) { n.Status.RebootOrder = order })
	}
}

// orderFor returns the order for a node that may reboot now, and otherwise none.
func orderFor(tx *control.Tx, n *v1.Node) v1.RebootOrder {
	isOpen, changes := v1.InRebootWindow(n, tx.Now())
	if n.Status.Reboot.RequiredSince.IsZero() || changes.IsZero() {
		return v1.RebootOrder{}
	}
	tx.RequeueAfter(min(changes.Sub(tx.Now()), clockInterval))
	if !isOpen || n.Status.Reboot.State == v1.RebootRefused {
		return v1.RebootOrder{}
	}
	tx.RequeueAfter(healthInterval)
	in := health.Input{Snapshot: tx.Snapshot(append(health.AssessedKinds(), v1.TrialKind.Name)...), Now: tx.Now()}
	if health.ObstacleToReboot(in, n) != "" {
		return v1.RebootOrder{}
	}
	return v1.RebootOrder{Boot: n.Status.Reboot.Boot, Until: changes.UTC()}
}

// follow returns what becomes of the order of the node that has the turn.
func (c Reboots) follow(tx *control.Tx, n *v1.Node) v1.RebootOrder {
	order, boot := n.Status.RebootOrder, n.Status.Reboot.Boot
	switch {
	case policy.IsNodeGivenUp(n):
		return v1.RebootOrder{}
	case v1.IsRebooting(n):
		if !order.Overdue && c.hasSeen(tx, sighting{boot: boot}, overdueAfter) {
			order.Overdue = true
			tx.Warn(n, "RebootOverdue", "has not come back from its reboot within %s; no other node reboots", overdueAfter)
		}
		return order
	case boot == order.Boot, boot == "": // it has not begun, and this commit fails if it just has
		*c.Memory = RebootMemory{}
		return orderFor(tx, n)
	}
	isReady := n.Status.State == v1.NodeReady
	if c.hasSeen(tx, sighting{boot, isReady}, settleTime) && isReady {
		tx.Event(n, "Rebooted", "is back from the reboot that its operating system wanted")
		return v1.RebootOrder{}
	}
	order.Overdue = false
	return order
}

// hasSeen reports whether this leader has seen the same for some time.
func (c Reboots) hasSeen(tx *control.Tx, s sighting, d time.Duration) bool {
	if c.Memory.seen != s || c.Memory.since.After(tx.Now()) {
		*c.Memory = RebootMemory{seen: s, since: tx.Now()}
	}
	left := d - tx.Now().Sub(c.Memory.since)
	tx.RequeueAfter(left)
	return left <= 0
}
