package tasks

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
)

// rebootHold is how long after the beginning of a reboot no job starts. Without managers, the report of its end may be late.
const rebootHold = 10 * time.Minute

// waitForReboot keeps a job or a migration from starting on a node that has begun to reboot, and would cut it short.
func (c *Controller) waitForReboot(tx *control.Tx, t *v1.Task, s *host.State, d *decision) {
	if !policy.MustFinish(t) || !d.wanted || d.status.Phase.Terminal() || d.want.Attempt <= attemptOf(s) {
		return
	}
	n, ok := control.Get[v1.Node](tx, c.Node)
	if ok && v1.IsRebooting(n) && tx.Now().Sub(n.Status.Reboot.Since).Abs() < rebootHold {
		d.hold(s, v1.ReasonUndelivered, "waits until its node has rebooted")
		d.after = trigger.Sooner(d.after, pollInterval)
	}
}

// beganReboot triggers a run when this node begins to reboot.
func (c *Controller) beganReboot(old, new *v1.Node) []string {
	isOwn := old != nil && new != nil && new.Metadata.Name == c.Node
	if isOwn && v1.IsRebooting(new) && !v1.IsRebooting(old) {
		return control.One(old, new)
	}
	return nil
}
