package nodes

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// diskFaultCondition returns ConditionDiskFault of a node, and whether it has changed. A disk that has never failed
// has no condition.
func diskFaultCondition(n *v1.Node) (is meta.Condition, changed bool) {
	was, fault := n.Status.Conditions.Find(v1.ConditionDiskFault), v1.DiskFaultOf(n)
	if fault.Reason == "" {
		is = meta.Condition{Type: v1.ConditionDiskFault, Status: meta.False, Reason: "Writable", Message: "the disk works"}
		return is, was.Status == meta.True
	}
	is = meta.Condition{Type: v1.ConditionDiskFault, Status: meta.True, Reason: string(fault.Reason), Message: fault.Message}
	return is, was.Reason != is.Reason || was.Message != is.Message
}

// reportDiskFault records when a disk fault begins and ends. The node itself does that for a full disk.
func reportDiskFault(tx *control.Tx, n *v1.Node) {
	is, changed := diskFaultCondition(n)
	wasFull := n.Status.Conditions.Find(v1.ConditionDiskFault).Reason == string(v1.DiskNoSpace)
	switch {
	case !changed:
	case v1.DiskFaultOf(n).PreventsTasks():
		tx.Warn(n, v1.ConditionDiskFault, "%s; it gets no new tasks", is.Message)
	case is.Status == meta.False && !wasFull:
		tx.Event(n, "DiskRecovered", "the disk works again")
	}
}
