package scheduler

import (
	"cmp"
	"maps"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// The data of a volume moves in turns, which the leader begins and ends. In a turn the node To copies the data while tasks continue,
// until it reports that it is near the end. Then the tasks stop, the old node guarantees that nobody writes the data, and the new node
// copies the rest. When both have reported that for the current turn, a single commit ends the turn and changes the node of the
// volume. If a turn ends in another way, the data stays where it was, and reports of nodes for that turn are ignored.

// stepMoves takes the next step of all moves. It returns when to look again, and whether all fit into the transaction.
func (s *Cache) stepMoves(tx *control.Tx, places []*nodeInfo) (after time.Duration, room bool) {
	standbys := &standbys{Cache: s, tx: tx, places: places, users: map[string]map[string][]*v1.Task{}, chosen: map[string]string{}}
	state := func(node string) v1.NodeState {
		if n, ok := control.Get[v1.Node](tx, node); ok && n.Metadata.Deleted.IsZero() {
			return cmp.Or(n.Status.State, v1.NodeSuspect)
		}
		return ""
	}
	for _, name := range meta.SortedKeys(s.volumes) {
		v := s.volumes[name]
		node, m, standby, what := standbys.nextStep(v, state)
		if what == nothing {
			continue
		}
		if tx.Room() == 0 {
			return 0, false
		}
		if what.reason != "" {
			tell := tx.Event
			if what.warning {
				tell = tx.Warn
			}
			tell(v.Volume, what.reason, "%s", what.text)
		}
		control.Modify(tx, v.Volume, func(v *v1.Volume) { v.Status.Node, v.Status.Move, v.Status.Standby = node, m, standby })
		v.moveChanged = true
	}
	return standbys.after, true
}

// moveEvent describes a step for people.
type moveEvent struct {
	reason, text string
	warning      bool
	silent       bool // no event
}

var nothing moveEvent

// moveRequested triggers a run if an operation that moves a volume has changed.
func moveRequested(old, new meta.Object) []string {
	if kind := cmp.Or(new, old).(*v1.VolumeOperation).Spec.Type; kind != v1.OperationMove && kind != v1.OperationPromote {
		return nil
	}
	return control.One(old, new)
}

// requestedNodes returns the nodes that running operations of a type ask for, by the ID of the data.
func requestedNodes(tx *control.Tx, kind v1.VolumeOperationType) map[string]string {
	nodes := map[string]string{}
	for _, op := range control.List[v1.VolumeOperation](tx) {
		if op.Spec.Type == kind && op.Status.Phase == v1.OperationRunning {
			nodes[v1.DataID(op.Spec.Volume, op.Status.VolumeUID)] = op.Spec.Node
		}
	}
	return nodes
}

// next returns the next change of where a volume is or goes. state returns the state of a node, or "" if it is gone.
func (v *volume) next(state func(string) v1.NodeState) (at string, m v1.VolumeMove, what moveEvent) {
	at, m = v.Status.Node, v.Status.Move
	switch step := v.Status.Step; {
	case step.Turn != 0 && (at != step.Node || m.To != ""):
		// The data is new or lost. What other nodes have of it is not cleared: it may be all that is left.
		if at != "" {
			newTurn(&m)
		}
		m.To, m.Phase, m.Leftovers = "", "", nil
		return step.Node, m, moveEvent{silent: true}
	case v.blocked != "":
		return at, m, nothing
	case at == "" && v.Spec.Node == "" && v.wanted != "": // an operation does not last until the first task comes
		return v.wanted, m, moveEvent{silent: true}
	}
	return nextMove(v.Volume, v.wanted, state)
}

// nextMove returns the next step to move the data of a volume to the wanted node, if there is one.
func nextMove(v *v1.Volume, wanted string, state func(string) v1.NodeState) (at string, m v1.VolumeMove, what moveEvent) {
	at, m = v.Status.Node, v.Status.Move
	m.Leftovers = maps.Clone(m.Leftovers)
	to := cmp.Or(wanted, at)
	if !v.Metadata.Deleted.IsZero() {
		to = at
	}
	switch {
	case at == "":
		return at, m, nothing
	case v1.MoveStopsTasks(v) && m.To == to && m.Arrived == m.Turn && m.Still == m.Turn && state(to) == v1.NodeReady:
		newTurn(&m)
		addLeftover(&m, at)
		at, m.To, m.Phase = to, "", ""
		return at, m, moveEvent{reason: "Moved", text: "its data is on node " + at + " now"}
	case v1.DataMissing(v) && v.Metadata.Deleted.IsZero():
		// After a recovery from an old backup the data may be on another node, which a new turn would make remove it as an obsolete copy.
		return at, m, nothing
	case v1.DataMissing(v) && (m.To != "" || len(m.Leftovers) > 0): // the volume can be deleted when no node takes part in a move
		m.To, m.Phase, m.Leftovers = "", "", nil
		return at, m, moveEvent{reason: "CopiesLeft", text: "its data is not on node " + at + "; what other nodes have of it stays there", warning: true}
	case m.To != "" && m.To != to:
		newTurn(&m)
		addLeftover(&m, m.To)
		what = moveEvent{reason: "MoveCancelled", text: "its data stays on node " + at}
		m.To, m.Phase = "", ""
		return at, m, what
	case m.To == "" && to != at:
		newTurn(&m)
		delete(m.Leftovers, to) // the copy is reused
		m.To, m.Phase = to, v1.MoveCopying
		return at, m, moveEvent{reason: "Moving", text: "its data is copied from node " + at + " to " + to}
	case m.Phase == v1.MoveCopying && m.Near == m.Turn && state(to) == v1.NodeReady && state(at) == v1.NodeReady:
		m.Phase = v1.MoveStopping
		return at, m, moveEvent{reason: "MoveStopping", text: "tasks stop until the rest of its data is on node " + to}
	case m.Phase == v1.MoveStopping && (m.Near != m.Turn || state(to) == v1.NodeDown || state(to) == ""):
		newTurn(&m)
		m.Phase = v1.MoveCopying
		return at, m, moveEvent{reason: "MoveDelayed", text: "node " + to + " cannot get the rest of its data now; tasks keep running on node " + at, warning: true}
	case m.Phase != v1.MoveStopping && m.Still >= m.Turn && m.Still > 0: // the store was restored from a backup
		newTurn(&m)
		return at, m, moveEvent{silent: true}
	}
	for _, node := range meta.SortedKeys(m.Leftovers) {
		if m.ClearedBy == node && m.Cleared >= m.Leftovers[node] || state(node) == "" {
			delete(m.Leftovers, node)
			what = moveEvent{silent: true}
		}
	}
	return at, m, what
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
