//go:build e2e

package node

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestDrainTheOnlyNode checks that a drain of the only node cannot end: the task runs on, and the command says why when its time is over.
// The request survives a restart of warren. With force the task stops, and returns with uncordon.
func TestDrainTheOnlyNode(t *testing.T) {
	w := startNode(t)
	w.Apply(service("web", image)+service("all", image+"mode: Global"), "--wait")
	before := w.AwaitTask("web", "runs", ready)
	w.Ctl("node", "cordon", "n1")
	awaitWhy(w, "node/n1", "is cordoned")
	w.Await("the command says why a drain of the only node does not end", func() bool { // the first may end before the successor is there
		r := w.Try("node", "drain", "n1", "--timeout", "3s")
		if r.Code != 4 {
			t.Fatalf("drain of the only node: %+v", r)
		}
		return strings.Contains(r.Stderr, before.Metadata.Name+" is waiting for its successor") && strings.Contains(r.Stderr, "1 node is cordoned")
	})
	checkAlive(w, before)
	w.Await("the global service leaves", func() bool { return len(w.Tasks("all")) == 0 })
	w.KillWarren()
	w.StartAlone()
	w.AwaitReady()
	checkAlive(w, before)
	if n := harness.Items[v1.Node](w, "nodes")[0]; n.Spec.Drain != v1.DrainGentle {
		t.Errorf("after a restart the node is wanted so: %+v", n.Spec)
	}
	w.Ctl("node", "drain", "n1", "--force")
	awaitWhy(w, "node/n1", "is drained: nothing runs there")
	w.Ctl("node", "uncordon", "n1")
	w.Ctl("wait", "service/web", "service/all", "--for", "condition=Available")
	w.AwaitTask("web", "runs again", ready)
	if r := w.Try("node", "rm", "n1", "--force"); r.Code != 1 || !strings.Contains(r.Stderr, "it is the only manager") {
		t.Errorf("the leader was removed: %+v", r)
	}
	if r := w.Try("node", "rm", "n1"); r.Code != 1 || !strings.Contains(r.Stderr, "it is the only one") {
		t.Errorf("the leader was removed: %+v", r)
	}
	if n := harness.Items[v1.Node](w, "nodes")[0]; n.Spec != (v1.NodeSpec{}) {
		t.Errorf("the refusal left %+v", n.Spec)
	}
	w.AwaitTask("all", "runs again", ready)
}
