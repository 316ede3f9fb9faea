//go:build e2e

package node

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestReadiness checks that a task gets connections once it passes its check. One that never does stops an update, which says why, and the
// previous task keeps running.
func TestReadiness(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const served = image + "\nports: [{port: 80, targetPort: 8080}]\nreadiness: {startPeriod: 1s, interval: 200ms, "
	w.Apply(service("web", served+"http: {path: /healthz, port: 8080}}") +
		service("db", served+"tcp: {port: 8080}}") + service("closed", served+"tcp: {port: 9}}"))
	first := w.AwaitTask("web", "passes by HTTP", ready)
	w.AwaitTask("db", "passes by TCP", ready)
	closed := w.AwaitTask("closed", "does not pass", func(t v1.Task) bool {
		return t.Status.Reason == v1.ReasonNotReady && t.Status.Message == "TCP port 9: connection refused"
	})
	w.Await("web is reached", func() bool {
		return answerAt(w, harness.Item[v1.VIP](w, "vips", "web").Spec.Address+":80") == first.Metadata.Name
	})
	if v := harness.Item[v1.VIP](w, "vips", "closed").Spec; v.Address == "" || len(v.Backends) != 0 {
		t.Errorf("a task that is not ready is reached by %+v", v)
	}
	w.Apply(service("web", served+"http: {path: /nothing, port: 8080}}"))
	w.Await("the update says why it waits", func() bool {
		return strings.Contains(w.Service("web").Status.Conditions.Find(v1.ConditionUpdated).Message, "GET /nothing on port 8080: 404 Not Found")
	})
	contains(t, "why", w.Ctl("why", "service/web"), "GET /nothing on port 8080: 404 Not Found")
	contains(t, "get tasks", w.Ctl("get", "tasks"), "NotReady")
	if all := w.Events("task/"+closed.Metadata.Name, v1.ReasonNotReady); len(all) != 1 || all[0].Status.Count != 1 {
		t.Errorf("people were told %+v, want once", all)
	}
	if got := answerAt(w, harness.Item[v1.VIP](w, "vips", "web").Spec.Address+":80"); got != first.Metadata.Name {
		t.Errorf("%q answers, want the task from before the update", got)
	}
	testStaysReady(w, first)
}

// testStaysReady checks that a ready task is ready after a restart of warren, without any write.
func testStaysReady(w *harness.Node, was v1.Task) {
	w.T.Helper()
	find := func() (found v1.Task) {
		for _, t := range w.Tasks("web") {
			if t.Metadata.Name == was.Metadata.Name {
				found = t
			}
		}
		return found
	}
	before := find()
	w.KillWarren()
	w.StartAlone()
	w.AwaitReady()
	w.Apply(service("late", image), "--wait") // by then the agent has reported its findings
	if after := find(); after.Metadata.Revision != before.Metadata.Revision {
		w.T.Errorf("after a restart of warren the task is %+v, it was %+v", after, before)
	}
}
