//go:build e2e

package node

import (
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/load"
)

const steady = image + `
args: ["-stop-slow", "50ms"]
ports: [{port: 80, targetPort: 8080}]
readiness: {http: {path: /healthz, port: 8080}}
`

// TestNoRequestIsLost checks that 200 requests a second are all answered, whatever users do to a service, and while warren is killed.
func TestNoRequestIsLost(t *testing.T) {
	w := startNode(t)
	w.Apply(service("web", steady+"replicas: 3"), "--wait")
	w.Await("three back-ends", func() bool { return len(harness.Item[v1.VIP](w, "vips", "web").Spec.Backends) == 3 })
	address := harness.Item[v1.VIP](w, "vips", "web").Spec.Address
	l := load.Start(load.Config{URL: "http://" + address + "/", Dial: w.Dial, Every: 5 * time.Millisecond})
	defer l.Stop()
	during := func(what string, do func()) {
		t.Helper()
		begin := time.Now()
		do()
		time.Sleep(300 * time.Millisecond) // for pending answers
		n, slowest := l.Answered()
		failed := l.Failures()
		t.Logf("%s took %s: %d answered since the start, the slowest in %s, %d failed", what, time.Since(begin).Round(time.Millisecond), n, slowest.Round(time.Millisecond), len(failed))
		if len(failed) > 0 {
			t.Errorf("%s:\n%s", what, load.Summary(failed))
		}
	}
	settled := func(n int) func() bool {
		return func() bool {
			all := w.Tasks("web")
			return len(all) == n && !slices.ContainsFunc(all, func(t v1.Task) bool { return !t.Status.Ready }) && len(harness.Item[v1.VIP](w, "vips", "web").Spec.Backends) == n
		}
	}
	scale := func(n int) {
		w.Ctl("scale", "service/web", "--replicas", strconv.Itoa(n))
		w.Await("the tasks that are wanted", settled(n))
	}
	during("scaling up", func() { scale(5) })
	during("scaling down", func() { scale(2) })
	during("an update", func() {
		w.Apply(service("web", steady+"replicas: 2\nenv: {V: 2}"), "--wait")
		w.Await("the old tasks are gone", settled(2))
	})
	during("the death of warren", func() {
		w.KillWarren()
		w.StartAlone()
		w.AwaitReady()
	})
	during("scaling to one", func() { scale(1) })
	during("an update of the only task", func() {
		w.Ctl("restart", "service/web", "--wait")
		w.Await("the old task is gone", settled(1))
	})
	scale(3)
	testTaskCrashes(w, l)
}

// testTaskCrashes kills tasks and measures for how long later requests fail: the time until the node redirects connections.
func testTaskCrashes(w *harness.Node, l *load.Generator) {
	w.T.Helper()
	longest, failed := time.Duration(0), 0
	for i := range 3 {
		victim := w.CurrentTasks("web")[i]
		killed := time.Now()
		if err := syscall.Kill(victim.Status.PID, syscall.SIGKILL); err != nil {
			w.T.Fatal(err)
		}
		w.Await("the task runs again", func() bool {
			return slices.ContainsFunc(w.CurrentTasks("web"), func(t v1.Task) bool {
				return t.Metadata.Name == victim.Metadata.Name && t.Status.Ready && t.Status.PID != victim.Status.PID
			})
		})
		for _, f := range l.Failures() {
			failed++
			longest = max(longest, f.Sent.Sub(killed))
		}
	}
	w.T.Logf("3 tasks were killed: %d requests failed, the last was sent %s after", failed, longest.Round(time.Millisecond))
	if longest > 5*time.Second { // on a very busy machine
		w.T.Errorf("requests are led to a dead task for %s", longest)
	}
}
