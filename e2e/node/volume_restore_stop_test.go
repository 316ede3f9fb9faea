//go:build e2e

package node

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// A task that exits with 0 for a restore has not completed, even if warren dies before it sees that exit.
func TestKilledRestoreLeavesNoServiceDown(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	slowToStop := strings.NewReplacer("args: [", "args: [-stop-slow, 5s, ", "restart: {", "restart: {policy: OnFailure, ")
	w.Apply(slowToStop.Replace(withVolume("db", "")))
	addRowTo(w, "db", "0")
	w.Ctl("volume", "snapshot", "db", "one")
	restored := make(chan struct{})
	go func() {
		defer close(restored)
		w.Try("volume", "restore", "db", "one")
	}()
	w.Await("the task has its signal", func() bool { return strings.Contains(w.Ctl("logs", "service/db"), "stopping on") })
	w.KillWarren()
	<-restored
	w.Await("the task has ended", func() bool {
		tasks, err := w.Processes(testbed.Task)
		return err == nil && len(tasks) == 0
	})
	w.StartAlone()
	w.AwaitReady()
	w.AwaitTask("db", "runs again", func(t v1.Task) bool { return ready(t) && t.Status.Restarts > 0 })
	awaitCount(w, "db", "1")
}
