package node

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// hasRunningJob reports whether the reboot would cut a job short. The leader gives no turn then, but a job may have
// begun since, and the leader learns late of those that the node starts by itself.
func (r *rebootRun) hasRunningJob() bool {
	tasks := control.Where[v1.Task](r.tx, v1.ByNode, r.Node)
	if r.Local != nil {
		tasks = append(tasks, r.Local()...)
	}
	return policy.GateOf(r.tx).RunningJob(tasks, policy.Maintenance) != nil
}
