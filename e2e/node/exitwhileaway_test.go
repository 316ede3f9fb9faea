//go:build e2e

package node

import (
	"os"
	"strconv"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// TestTaskThatEndsWhileWarrenIsAway checks that the exit code of a task is known after a restart of warren.
func TestTaskThatEndsWhileWarrenIsAway(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("moody", image) + service("once", image+"restart: {policy: Never}"))
	moody, once := w.AwaitTask("moody", "runs", ready), w.AwaitTask("once", "runs", ready)
	w.Terminate()
	for _, x := range []v1.Task{moody, once} {
		visit(w, x)
		w.Visit("http://" + x.Status.Address + ":8080/crash") // no time to answer
		w.Await(x.Metadata.Name+" ends", func() bool {
			_, err := os.Readlink("/proc/" + strconv.Itoa(x.Status.PID) + "/exe")
			return err != nil
		})
	}
	w.StartAlone()
	w.AwaitReady()
	ended := func(x v1.Task) bool { return x.Status.ExitCode != nil }
	for _, name := range []string{"moody", "once"} {
		s := w.AwaitTask(name, "has ended", ended).Status
		if *s.ExitCode != 1 || s.ExitReason != "Exited" {
			t.Errorf("%s ended with %d, %s: %s", name, *s.ExitCode, s.ExitReason, s.Message)
		}
	}
	again := w.AwaitTask("moody", "runs again", func(x v1.Task) bool { return x.Status.Restarts >= 1 && ready(x) })
	if again.Metadata.Name != moody.Metadata.Name {
		t.Errorf("%s stands for %s", again.Metadata.Name, moody.Metadata.Name)
	}
	contains(t, "log", w.Ctl("logs", moody.Metadata.Name, "--previous"), "crashing as told")
}
