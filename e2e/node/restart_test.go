//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

func inPhase(p v1.TaskPhase) func(v1.Task) bool {
	return func(t v1.Task) bool { return t.Status.Phase == p }
}

func TestRestartPolicies(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	quick := func(policy string, code int) string {
		return fmt.Sprintf("%sargs: [-exit, %q]\nrestart: {policy: %s, delay: 100ms, maxDelay: 200ms}", image, fmt.Sprint(code), policy)
	}
	w.Apply(service("never-well", quick("Never", 0)) + service("never-ill", quick("Never", 3)) + service("failure-well", quick("OnFailure", 0)) +
		service("failure-ill", quick("OnFailure", 4)) + service("always", quick("Always", 0)))
	restarted := func(t v1.Task) bool { return t.Status.Restarts >= 2 && t.Status.Phase == v1.TaskRunning }
	again := w.AwaitTask("failure-ill", "is started again", restarted)
	if again.Status.ExitCode == nil || *again.Status.ExitCode != 4 {
		t.Errorf("status %+v", again.Status)
	}
	w.AwaitTask("always", "is started again", restarted)
	for name, want := range map[string]struct {
		phase v1.TaskPhase
		code  int
	}{"never-well": {v1.TaskComplete, 0}, "never-ill": {v1.TaskFailed, 3}, "failure-well": {v1.TaskComplete, 0}} {
		task := w.AwaitTask(name, string(want.phase), inPhase(want.phase))
		if st := task.Status; st.Restarts != 0 || st.ExitCode == nil || *st.ExitCode != want.code || task.Metadata.Name != name+"-1-1" {
			t.Errorf("%s: %+v", name, st)
		}
	}
}

// startTimes returns when each attempt of a task wrote its first line.
func startTimes(w *harness.Node, task string) (at []time.Time) {
	data, _ := os.ReadFile(filepath.Join(w.DataDir, "logs", task, "current.log"))
	for line := range strings.Lines(string(data)) {
		stamp, rest, _ := strings.Cut(line, " ")
		if when, err := time.Parse(time.RFC3339Nano, stamp); err == nil && strings.HasSuffix(rest, " line 1\n") {
			at = append(at, when)
		}
	}
	return at
}

// TestDelaysGrow checks that a crash loop yields one event, shows in the status, and restarts with growing delays up to maxDelay.
func TestDelaysGrow(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("ill", image+`
args: [-lines, "1", -exit, "1"]
restart: {delay: 200ms, maxDelay: 1600ms}`))
	task := w.AwaitTask("ill", "loops", func(t v1.Task) bool { return t.Status.Restarts >= 6 && t.Status.Reason == v1.ReasonCrashLoop })
	contains(t, "message", task.Status.Message, "exited with code 1", "started again at")
	w.Await("the list shows it between two starts", func() bool { return strings.Contains(w.Ctl("get", "tasks"), "CrashLoop") })
	at := startTimes(w, task.Metadata.Name)
	if len(at) < 6 {
		t.Fatalf("starts at %v", at)
	}
	for i, want := range []time.Duration{200, 400, 800, 1600, 1600} {
		gap := at[i+1].Sub(at[i])
		if least := want * time.Millisecond * 9 / 10; gap < least || gap > harness.Timeout { // the excess depends on the machine's load
			t.Errorf("restart %d after %v, want about %v ms", i+1, gap, int64(want))
		}
	}
	if e := w.Events("Task/"+task.Metadata.Name, "CrashLoop"); len(e) != 1 || e[0].Status.Count != 1 || e[0].Spec.Type != v1.EventWarning {
		t.Errorf("events of the crash loop: %+v", e)
	}
}

// TestStartThatFails checks that a failed start is repeated after its delay, and that its reason stays visible.
func TestStartThatFails(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	barrier := filepath.Join(w.RunDir, "tasks", "barred-1-1")
	write(t, barrier, "a file where there has to be a folder")
	w.Apply(service("barred", image+"restart: {delay: 200ms, maxDelay: 1s}"))
	first := w.AwaitTask("barred", "is a crash loop", func(t v1.Task) bool { return t.Status.Reason == v1.ReasonCrashLoop })
	later := w.AwaitTask("barred", "was tried again three times", func(t v1.Task) bool {
		if t.Status.Reason != v1.ReasonCrashLoop || !strings.Contains(t.Status.Message, "could not be started") {
			w.T.Errorf("it does not say why it fails: %+v", t.Status)
		}
		return t.Status.Restarts >= first.Status.Restarts+3
	})
	if took := later.Status.FinishedAt.Sub(first.Status.FinishedAt); took < 2*time.Second {
		t.Errorf("three more attempts within %v, with a delay of up to 1 s between two", took)
	}
	awaitWhy(w, "task/barred-1-1", "is not running: it could not be started", "not a directory", "failures in a row")
	if err := os.Remove(barrier); err != nil {
		t.Fatal(err)
	}
	w.AwaitTask("barred", "runs", ready)
}

// TestRollingUpdate checks from outside that at most one of three tasks is unavailable at any moment.
func TestRollingUpdate(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 3\nenv: {VERSION: one}"), "--wait")
	before := w.Tasks("web")
	w.Apply(service("web", image+"replicas: 3\nenv: {VERSION: two}"))
	least := 3
	var order []string
	w.Await("all are new", func() bool {
		up, fresh := 0, 0
		for _, task := range w.CurrentTasks("web") {
			if !task.Metadata.Deleted.IsZero() || !ready(task) {
				continue
			}
			if up++; task.Spec.Env[0].Value == "two" {
				if fresh++; !contained(order, task.Metadata.Name) {
					order = append(order, task.Metadata.Name)
				}
			}
		}
		least = min(least, up)
		return fresh == 3
	})
	if least < 2 {
		t.Errorf("only %d of 3 ran during the update", least)
	}
	w.Ctl("apply", "-f", "../../manifests/examples/hello.yaml", "--wait")
	for _, task := range w.CurrentTasks("web") {
		if got := visit(w, task); !contained(got.Env, "VERSION=two") {
			t.Errorf("%s has %q", task.Metadata.Name, got.Env)
		}
	}
	if strings.Join(order, " ") != "web-1-4 web-2-5 web-3-6" {
		t.Errorf("updated in the order %q after %d tasks", order, len(before))
	}
}

func contained(list []string, s string) bool {
	return strings.Contains(" "+strings.Join(list, " ")+" ", " "+s+" ")
}

func TestStopSignalAndGracePeriod(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("signal", image+"stopSignal: SIGUSR1")+service("slow", image+`
args: [-stop-slow, 60s]
stopGracePeriod: 8s`), "--wait")
	visit(w, w.AwaitTask("signal", "runs", ready))
	visit(w, w.AwaitTask("slow", "runs", ready))
	follow := w.Begin("logs", "-f", "signal-1-1")
	follow.AwaitLine("listening on")
	began := time.Now()
	w.Ctl("delete", "service/signal", "service/slow")
	w.Await("the signalled one is gone", func() bool { return len(w.Tasks("signal")) == 0 })
	if len(w.Tasks("slow")) == 0 {
		t.Error("the one that ends at once took as long as the slow one")
	}
	w.Await("the slow one is gone", func() bool { return len(w.Tasks("slow")) == 0 })
	if took := time.Since(began); took < 8*time.Second {
		t.Errorf("the slow one had %v, want 8 s", took)
	}
	follow.AwaitLine("^hello: stopping on user defined signal 1$")
	follow.AwaitLine("^hello: stopped$")
	awaitNoOrphans(w)
}
