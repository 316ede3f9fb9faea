package why

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestWhatAnUpdateLockDefers(t *testing.T) {
	for _, c := range []struct {
		events []string
		reboot v1.RebootState
		want   string
	}{
		{[]string{"RebootDeferred", "RetirementDeferred"}, "", "retirement"},
		{[]string{"RetirementDeferred", "RebootDeferred"}, "", "reboot"},
		{[]string{"RetirementDeferred"}, v1.RebootLocked, "reboot"},
	} {
		n, till := meta.New[v1.Node]("n1"), meta.New[v1.Task]("till")
		n.Status.State, n.Status.Reboot.State = v1.NodeReady, c.reboot
		till.Spec.Node, till.Spec.UpdateLock = "n1", &v1.UpdateLock{Timeout: new(meta.Duration)}
		till.Status.Ready, till.Status.UpdateLock = true, v1.LockHeld
		all := []meta.Object{n, till}
		for i, reason := range c.events {
			e := meta.New[v1.Event](v1.EventName(n.Key(), reason))
			e.Metadata.Revision = int64(i + 1)
			all = append(all, e)
		}
		s := explainer{Input: health.Input{Snapshot: control.NewSnapshot(v1.Kinds, all, 9)}}
		s.addUpdateLocks(till)
		got := fmt.Sprint(s.Answer)
		if !strings.Contains(got, "defers the "+c.want) || strings.Contains(got, "--ignore-locks") != (c.want == "reboot") {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
