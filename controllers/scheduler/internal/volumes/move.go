package volumes

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
)

// The data of a volume moves in turns, which the leader begins and ends. In a turn the node To copies the data
// while tasks continue, until it reports that it is near the end. Then the tasks stop, the old node guarantees that
// nobody writes the data, and the new node copies the rest. When both have reported that for the current turn, a
// single commit ends the turn and changes the node of the volume. If a turn ends in another way, the data stays
// where it was, and reports of nodes for that turn are ignored.

// planMove takes a volume towards the wanted node, which is "" if any will do.
func (p *planner) planMove(v *Volume, wanted string, next *step) {
	at, m := v.Status.Node, &next.move
	switch operation := v.Status.Step; {
	case operation.Turn != 0 && (at != operation.Node || m.To != ""):
		// The data is new or lost. What other nodes have of it is not cleared: it may be all that is left.
		if at != "" {
			newTurn(m)
		}
		m.To, m.Phase, m.Leftovers = "", "", nil
		next.node, next.isDue = operation.Node, true
	case v.Blocked != "": // for example, a restore is under way
	case at == "" && v.Spec.Node == "" && wanted != "": // an operation does not last until the first task comes
		next.node, next.isDue = wanted, true
	case at == "": // its first task binds it
	case wanted == "" || !v.Metadata.Deleted.IsZero(): // cancels a move that is under way
		p.advanceMove(v.Volume, at, p.progressOf(v), next)
	default:
		p.advanceMove(v.Volume, wanted, p.progressOf(v), next)
	}
}

// progress is how far all volumes of a set have come that move to one node. Their tasks stop once, for all of them.
type progress struct{ isNear, isCopied bool }

func (p *planner) progressOf(v *Volume) progress {
	all := progress{isNear: true, isCopied: true}
	for _, x := range p.setOf(v) {
		if m := &x.Status.Move; m.To == v.Status.Move.To {
			all.isNear = all.isNear && m.Near == m.Turn
			all.isCopied = all.isCopied && m.Arrived == m.Turn && m.Still == m.Turn
		} else if x.Blocked != "" && p.wantedNode(x) == v.Status.Move.To { // it follows when its step has ended
			return progress{}
		}
	}
	return all
}

// advanceMove takes the data of a bound volume one step towards a node, which may be its own.
func (p *planner) advanceMove(v *v1.Volume, to string, set progress, next *step) {
	at, m := v.Status.Node, &next.move
	isNear, isCopied := set.isNear, m.To == to && set.isCopied
	mayStopTasks := m.Phase == v1.MoveCopying && isNear
	hasCopies := m.To != "" || len(m.Leftovers) > 0
	// The store was restored from a backup. The node keeps its freeze until a later turn, even if it is asked for another.
	isFrozenInVain := m.Still == m.Turn && m.Still > 0 && m.Phase != v1.MoveStopping
	isFrozenAhead := m.Still > m.Turn || isFrozenInVain
	switch {
	case v1.MoveStopsTasks(v) && isCopied && p.isReady(to):
		newTurn(m)
		addLeftover(m, at)
		next.node, m.To, m.Phase = to, "", ""
		next.announce("Moved", "its data is on node "+to+" now")
	case v1.DataMissing(v) && v.Metadata.Deleted.IsZero():
		// After a recovery from an old backup the data may be on another node, which a new turn would make remove it.
	case v1.DataMissing(v) && hasCopies: // the volume can be deleted when no node takes part in a move
		m.To, m.Phase, m.Leftovers = "", "", nil
		next.warn("CopiesLeft", "its data is not on node "+at+"; what other nodes have of it stays there")
	case m.To != "" && m.To != to:
		newTurn(m)
		addLeftover(m, m.To)
		m.To, m.Phase = "", ""
		next.announce("MoveCancelled", "its data stays on node "+at)
	case m.To == "" && to != at:
		newTurn(m)
		delete(m.Leftovers, to) // the copy is reused
		m.To, m.Phase = to, v1.MoveCopying
		next.announce("Moving", "its data is copied from node "+at+" to "+to)
	case mayStopTasks && p.isReady(to) && p.isReady(at):
		m.Phase = v1.MoveStopping
		next.announce("MoveStopping", "tasks stop until the rest of its data is on node "+to)
	case m.Phase == v1.MoveStopping && (!isNear || p.isLost(to)):
		newTurn(m)
		m.Phase = v1.MoveCopying
		next.warn("MoveDelayed", "node "+to+" cannot get the rest of its data now; tasks keep running on node "+at)
	case isFrozenAhead:
		newTurn(m)
		if m.Phase == v1.MoveStopping { // the destination has yet to get near in the new turn
			m.Phase = v1.MoveCopying
		}
		next.isDue = true
	default:
		for node, turn := range m.Leftovers {
			isCleared := m.ClearedBy == node && m.Cleared >= turn
			holdsUpDeletion := !v.Metadata.Deleted.IsZero() && !p.canClear(node) // what it has becomes stray data
			if isCleared || holdsUpDeletion || p.nodeNamed(node) == nil {
				delete(m.Leftovers, node)
				next.isDue = true
			}
		}
	}
}

// canClear reports whether a node can be expected to remove an obsolete copy soon.
func (p *planner) canClear(node string) bool {
	if p.isLost(node) {
		return false
	}
	n := p.nodeNamed(node)
	return !slices.Contains(brokenDisk, v1.DiskFaultOf(n).Reason) && !slices.Contains(brokenDisk, v1.VolumesFaultOf(n).Reason)
}

// wantedNode returns the node that is asked for, or "". A volume goes along with another one of its set, since their
// tasks could not start with only some of them. Only its own spec keeps it from that.
func (p *planner) wantedNode(v *Volume) string {
	if v.isElsewhere(v.wanted) || !v.Status.Made {
		return v.wanted
	}
	for _, x := range p.setOf(v) {
		if x.isElsewhere(x.wanted) && x.Blocked == "" && !v1.DataMissing(x.Volume) {
			return placement.VolumeNode(v.Volume, x.wanted)
		}
	}
	return v.wanted
}

func (v *Volume) isElsewhere(node string) bool { return node != "" && node != v.Status.Node }

// destination returns the wanted node of a volume with a standby. It switches over to that although nobody has
// named it, if its own node is drained or another volume of its tasks has gone ahead.
func (p *planner) destination(v *Volume) string {
	st, own, wanted := &v.Status.Standby, p.nodeNamed(v.Status.Node), p.wantedNode(v)
	if v.isElsewhere(wanted) || st.Node == "" || own == nil {
		return wanted
	}
	group, _ := p.groupOf(v)
	hasGoneAhead := func(x *Volume) bool { return x.Status.Node == st.Node && x.Status.Standby.Turn > st.Turn }
	mustLeave := own.Spec.Drain != "" || slices.ContainsFunc(group, hasGoneAhead)
	if mustLeave && p.canSwitch(v) {
		return st.Node
	}
	return wanted
}

// newTurn begins a new turn.
func newTurn(m *v1.VolumeMove) {
	m.Turn = max(m.Turn, m.Still, m.Near, m.Arrived, m.Cleared) + 1
}

// addLeftover marks the copy on a node as obsolete from this turn on.
func addLeftover(m *v1.VolumeMove, node string) {
	if m.Leftovers == nil {
		m.Leftovers = map[string]int64{}
	}
	m.Leftovers[node] = m.Turn
}
