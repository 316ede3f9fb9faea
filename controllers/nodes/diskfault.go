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
	if fault.Reason == "" || fault.Reason == v1.DiskUnfit {
		is = meta.Condition{Type: v1.ConditionDiskFault, Status: meta.False, Reason: "Writable", Message: "the disk works"}
		return is, was.Status == meta.True
	}
	is = meta.Condition{Type: v1.ConditionDiskFault, Status: meta.True, Reason: string(fault.Reason), Message: fault.Message}
	return is, was.Reason != is.Reason || was.Message != is.Message
}

// reportDiskFault records when a disk fault begins and ends. The node itself does that for a full disk.
func reportDiskFault(tx *control.Tx, n *v1.Node) {
	is, changed := diskFaultCondition(n)
	was := v1.DiskFaultReason(n.Status.Conditions.Find(v1.ConditionDiskFault).Reason)
	switch {
	case !changed:
	case is.Status == meta.True && v1.DiskFaultOf(n).PreventsTasks():
		tx.Warn(n, v1.ConditionDiskFault, "%s; it gets no new tasks", is.Message)
	case is.Status == meta.False && was != v1.DiskNoSpace:
		tx.Event(n, "DiskRecovered", "the disk works again")
	}
}

// unfitCondition is like diskFaultCondition for ConditionUnfit.
func unfitCondition(n *v1.Node) (is meta.Condition, changed bool) {
	was := n.Status.Conditions.Find(v1.ConditionUnfit)
	switch fault := v1.DiskFaultOf(n); {
	case fault.Reason == v1.DiskUnfit:
		is = meta.Condition{Type: v1.ConditionUnfit, Status: meta.True, Reason: "CheckFailed", Message: fault.Message}
		return is, was.Status != is.Status || was.Message != is.Message
	case fault.PreventsTasks(): // which hides the other
		return was, false
	}
	is = meta.Condition{Type: v1.ConditionUnfit, Status: meta.False, Reason: "Fit", Message: "the machine can run tasks"}
	return is, was.Status == meta.True
}

// reportUnfit records when a machine is found unable to run tasks, and when that is mended.
func reportUnfit(tx *control.Tx, n *v1.Node) {
	switch is, changed := unfitCondition(n); {
	case changed && is.Status == meta.True:
		tx.Warn(n, v1.ConditionUnfit, "it gets no tasks: %s", is.Message)
	case changed:
		tx.Event(n, is.Reason, "%s", is.Message)
	}
}
