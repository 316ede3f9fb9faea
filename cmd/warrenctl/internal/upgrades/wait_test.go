package upgrades

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// These waits have no timeout by default.
func TestRefusalEndsTheWait(t *testing.T) {
	const cause = "read-only file system"
	n := meta.New[v1.Node]("n1")
	n.Status = v1.NodeStatus{State: v1.NodeReady, Version: "0.2.3", FallbackVersion: "0.2.2"}
	n.Status.Upgrade = v1.UpgradeReport{State: v1.UpgradeRefused, Message: cause}
	requested := v1.UpgradeStatus{Attempt: "a", Phase: v1.UpgradeRollingBack}
	requested.Waiting = v1.UpgradeWait{Reason: v1.UpgradeWaitRefused, Message: cause}
	failed := requested
	failed.Failure.Node = "n2"
	for name, c := range map[string]struct {
		goal   goal
		status v1.UpgradeStatus
	}{
		"rollback": {rolledBack, requested},
		"failure":  {running, failed},
		"confirm":  {confirmed, v1.UpgradeStatus{Attempt: "a", Phase: v1.UpgradeConfirmed}},
	} {
		u := meta.New[v1.Upgrade](v1.UpgradeName)
		u.Status = c.status
		in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{n, u}, 1)}
		if a := c.goal(in, u); a.Health != health.Degraded || !strings.Contains(a.Message, cause) {
			t.Errorf("%s: %s %q, want Degraded with %q", name, a.Health, a.Message, cause)
		}
	}
}
