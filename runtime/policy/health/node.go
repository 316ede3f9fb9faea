package health

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func (v *Input) nodeAspects(n *v1.Node) []Assessment {
	st := &n.Status
	all := []Assessment{v.assessNode(n).in(v1.TopicNode), assessDisks(n).in(v1.TopicDisk)}
	if fault := v.VolumesFault(n); fault != "" { // the volumes are posted
		all = append(all, assessed(Degraded, v1.ConditionDiskFault, "its volumes cannot be written: %s", fault))
	}
	if damage := v.DamagedVolume(n); damage != "" {
		all = append(all, assessed(Degraded, v1.ConditionDiskFault, "%s", damage))
	}
	if c, failing := failingBackup(n); failing {
		all = append(all, ofCondition(Degraded, c).Prefixed("the backup of the cluster has failed: ").in(v1.TopicBackup))
	}
	if c, changed := changedHardware(n); changed {
		all = append(all, ofCondition(Degraded, c))
	}
	switch ready := st.Conditions.Find(v1.ConditionReady); {
	case st.State == v1.NodeSuspect && v1.HasUpgradeTurn(n): // a planned restart
	case st.State == v1.NodeSuspect && ready.Reason != v1.ReasonBooting: // shown at once, but posted only if it goes down
		all = append(all, ofCondition(Degraded, ready))
	case n.Spec.Drain != "" && len(v.TasksOn(n)) > 0:
		all = append(all, assessed(Progressing, "Draining", "it is being drained"))
	case n.Spec.Unschedulable:
		all = append(all, assessed(Paused, "Cordoned", "it gets no new tasks"))
	}
	return all
}

// HasRebootStalled reports whether a node says that a reboot which it has begun has no effect.
func HasRebootStalled(n *v1.Node) bool {
	report := n.Status.Reboot
	return report.Message != "" && (report.State == v1.RebootRebooting || report.State == v1.RebootRequested)
}

func (v *Input) assessNode(n *v1.Node) Assessment {
	st := &n.Status
	shortage, isShort := WorstShortage(n, IsNotStorage)
	switch ready := st.Conditions.Find(v1.ConditionReady); {
	case st.State == v1.NodeDown && v1.IsRebooting(n):
		return assessed(Failing, string(v1.NodeDown), "%s: %s", NotBack, ready.Message).since(ready.TransitionTime)
	case st.State == v1.NodeDown:
		return assessed(Failing, string(v1.NodeDown), "%s", ready.Message).since(ready.TransitionTime)
	case HasRebootStalled(n):
		return assessed(Degraded, "RebootStalled", "%s", st.Reboot.Message)
	case st.RebootOrder.Overdue:
		return assessed(Degraded, "RebootOverdue", "%s", NotBack)
	case IsUnfit(n):
		a := assessed(Failing, v1.ConditionUnfit, "it cannot run tasks: %s", st.DiskFault.Message)
		return a.since(st.Conditions.Find(v1.ConditionUnfit).TransitionTime)
	case v.Node == n.Metadata.Name && len(v.Problems) > 0:
		return assessed(Failing, v1.ReasonNotReady, "%s", v.Problems[0])
	case isShort: // before what may last for months, and also while the shortage delays its heartbeats
		return assessShortage(shortage)
	case st.Conditions.Find(v1.ConditionDuplicated).Status == meta.True:
		return assessed(Degraded, v1.ConditionDuplicated, "%s", st.Conditions.Find(v1.ConditionDuplicated).Message)
	case st.State != v1.NodeReady, ready.Reason == v1.ReasonBooting:
		return ofCondition(Progressing, ready)
	case len(st.Blocked) > 0 && st.Blocked[0].Traffic != v1.TrafficPort: // ports are listed last
		return assessed(Degraded, "Blocked", "%s", st.Blocked[0].Message)
	case st.Locked:
		return assessed(Degraded, "Locked", "%s", ManagerTrouble(n))
	case v.UnknownTasks(n) != "":
		return assessed(Degraded, "UnknownTasks", "%s", v.UnknownTasks(n))
	case st.Settings.Message != "":
		return assessed(Degraded, reasonSettingsFailed, "%s", st.Settings.Message)
	case len(st.Problems) > 0:
		return assessed(Degraded, reasonCheckFailed, "%s", st.Problems[0])
	case len(st.Blocked) > 0:
		return assessed(Degraded, ReasonPortInUse, "%s", st.Blocked[0].Message)
	}
	return v.assessHeldOff(n)
}

// UnknownTasks returns the warning about tasks that a recovered store does not know, or "". Only the answering node tells of its own.
func (v *Input) UnknownTasks(n *v1.Node) string {
	if v.Node != n.Metadata.Name {
		return ""
	}
	return v.recoveryWarning
}

// ManagerTrouble returns what a manager cannot do although it runs its tasks, or "".
func ManagerTrouble(n *v1.Node) string {
	if n.Status.Locked {
		return "it is locked, and waits for warrenctl cluster unlock"
	}
	if c, failing := failingBackup(n); failing {
		return "its backup of the cluster is failing: " + c.Message
	}
	if c, changed := changedHardware(n); changed {
		return c.Message
	}
	return ""
}

// changedHardware reports whether the disk of a manager may be a copy. A worker may still have the condition.
func changedHardware(n *v1.Node) (meta.Condition, bool) {
	c := n.Status.Conditions.Find(v1.ConditionSameHardware)
	return c, c.Status == meta.False && n.Status.Role != v1.RoleWorker
}

// failingBackup reports whether a manager cannot back up the cluster. A worker may still have the condition.
func failingBackup(n *v1.Node) (meta.Condition, bool) {
	c := n.Status.Conditions.Find(v1.ConditionBackedUp)
	return c, c.Status == meta.False && n.Status.Role != v1.RoleWorker
}

func (v *Input) notificationAspects(n *v1.Notification) []Assessment {
	a := v.assessReady(n, n.Status.Conditions.Find(v1.ConditionReady)).atMost(Degraded)
	if c := n.Status.Conditions.Find("Heartbeat"); c.Status == meta.False {
		a = worse(a, ofCondition(Degraded, c).Prefixed("its heartbeat fails: "))
	}
	return []Assessment{a}
}
