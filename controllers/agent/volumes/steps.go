package volumes

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// dueStep returns the step that this node has to carry out now. It waits for the tasks to go, and for the scheduler to end a move. It
// also waits for its finalizer: a volume that went away during the step would leave data that nobody knows of.
func (c Controller) dueStep(v *v1.Volume, live bool) v1.VolumeStep {
	s, standby := v.Status.Step, &v.Status.Standby
	replacesLostData := s.Action != v1.ActionHold && v1.DataMissing(v)
	if replacesLostData && standby.Node != "" && standby.Failover.Turn < s.Turn {
		return v1.VolumeStep{} // until the scheduler has told the standby to keep its copy
	}
	if s.Node != c.Node || v.Status.Node != c.Node || v.Status.Move.To != "" || v.Status.StepResult.Turn == s.Turn || live ||
		!slices.Contains(v.Metadata.Finalizers, Name) {
		return v1.VolumeStep{}
	}
	return s
}

// awaitsFirstData reports whether a step is about to give a volume its first data.
func awaitsFirstData(v *v1.Volume) bool {
	return !v.Status.Made && v.Status.Step.Turn != 0 && v.Status.Step.Turn != v.Status.StepResult.Turn
}

// reportStep reports the result of a step, in the same commit as the state of the data after it. Only a
// failure stays in the status when the step has ended.
func reportStep(tx *control.Tx, v *v1.Volume, s host.VolumeState) {
	if s.Step.Turn != 0 || v.Status.Step.Turn == 0 && v.Status.StepResult.Error == "" && !s.Ended {
		control.Modify(tx, v, func(v *v1.Volume) { v.Status.StepResult = s.Step })
	}
}

// maxKept limits the kept data that a node reports, since its object is sent to all managers with each change. The node itself refuses
// to start a volume empty beside older data.
const maxKept = 500

// maxKeptRecords is how many of those, the newest, are reported with their records.
const maxKeptRecords = 50

// reportKept reports the kept data of this node, and returns whether there is any. It shares the commit in which a deleted volume
// goes, so that no new volume of that name can miss the data.
func (c Controller) reportKept(tx *control.Tx) bool {
	n, ok := control.Get[v1.Node](tx, c.Node)
	kept, err := c.Host.KeptData()
	if !ok || err != nil {
		return true
	}
	kept = kept[max(0, len(kept)-maxKept):]
	for i := range len(kept) - maxKeptRecords {
		kept[i].Records = ""
	}
	control.Modify(tx, n, func(n *v1.Node) { n.Status.Kept = kept })
	return len(kept) > 0
}
