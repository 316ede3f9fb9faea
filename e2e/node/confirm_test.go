//go:build e2e

package node

import (
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestConfirm checks that a confirmed change stays, and that an unconfirmed one that crashes is undone, even if warren was killed
// meanwhile.
func TestConfirm(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	stack := func(args string) string {
		return service("web", image+"args: ["+args+"]\nupdate: {minHealthyTime: 0s, order: StopFirst}")
	}
	takenBack := func() bool {
		return slices.ContainsFunc(harness.Items[v1.Trial](w, "trials"), func(t v1.Trial) bool { return t.Status.Phase == v1.TrialTakenBack })
	}
	w.Apply(stack(""), "--wait")
	w.Apply(stack("-lines, \"1\""), "--confirm", "1h")
	w.Ctl("confirm")
	w.Await("the change is confirmed", func() bool { return harness.First[v1.Trial](w, "trials").Status.Phase == v1.TrialConfirmed })
	w.Await("its task runs", func() bool {
		now := w.CurrentTasks("web")
		return len(now) == 1 && ready(now[0]) && len(now[0].Spec.Args) == 2
	})

	w.Apply(stack("-exit, \"1\""), "--confirm", "10s")
	w.Await("the new task crashes", func() bool { // on a slow machine the time is over before
		now := w.CurrentTasks("web")
		return len(now) == 1 && now[0].Status.Restarts > 0 || takenBack()
	})
	w.KillWarren()
	w.StartAlone()
	w.AwaitReady()
	w.Await("the change is taken back", takenBack)
	w.Await("what was there before runs again", func() bool {
		now := w.CurrentTasks("web")
		return len(now) == 1 && ready(now[0]) && len(now[0].Spec.Args) == 2 && now[0].Spec.Args[0] == "-lines"
	})
	contains(t, "why", w.Ctl("why", "service/web"), "trial change-")
}
