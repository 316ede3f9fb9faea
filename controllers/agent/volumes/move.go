package volumes

import (
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// movePart returns what a node without the data of a volume has to do in its move.
func movePart(v *v1.Volume, node string) host.MoveStep {
	m := &v.Status.Move
	switch {
	case m.To != node && v.Status.Standby.Node == node:
		return host.MoveFollow
	case m.To != node:
		return host.MoveClear
	case m.Phase == v1.MoveFailingOver:
		return host.MoveFailOver
	case m.Phase == v1.MovePromoting:
		return host.MovePromote
	case v1.MoveStopsTasks(v) && m.Still == m.Turn:
		return host.MoveFinish
	}
	return host.MoveFetch
}

// movePollInterval is how often to ask the host for the progress of a move.
const movePollInterval = 2 * time.Second

// inProgress reports whether this node has not completed its part of a move.
func inProgress(part host.MoveStep, s host.VolumeState) bool {
	switch part {
	case host.MoveFreeze:
		return s.Still == 0
	case host.MoveFetch:
		return !s.Near
	case host.MoveFinish, host.MoveClear:
		return !s.Done
	}
	return false
}

// reportCopy reports the state of a copy on this node. The node with the data writes the rest of the status.
func (c Controller) reportCopy(tx *control.Tx, v *v1.Volume, s host.VolumeState, part host.MoveStep) {
	if part == host.MoveFollow {
		return
	}
	control.Modify(tx, v, func(v *v1.Volume) {
		m := &v.Status.Move
		if part == host.MoveClear {
			if s.Done {
				m.Cleared, m.ClearedBy = m.Turn, c.Node
			}
			return
		}
		if m.Near = 0; s.Near {
			m.Near = m.Turn
		}
		if m.Arrived = 0; s.Done {
			m.Arrived = m.Turn
		}
		m.Copied, m.Pass, m.Message = meta.Bytes(s.Copied), s.Pass, s.Problem
	})
}
