//go:build e2e

package node

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestContainerdOfSomebodyElse uses a running containerd for the node's own containers only, and removes just those from it.
func TestContainerdOfSomebodyElse(t *testing.T) {
	t.Parallel()
	owner := startNode(t)
	owner.Apply(service("theirs", image), "--wait")
	theirs := owner.AwaitTask("theirs", "runs", ready)
	socket := filepath.Join(owner.Host.RunDir, "containerd", "containerd.sock")

	w := harness.New(t).Add("a")
	w.Env = append(w.Env, "TMPDIR=/proc/none") // a node needs no temporary directory
	w.StartAlone("--containerd", socket)
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("ours", image), "--wait")
	ours := w.AwaitTask("ours", "runs", ready)
	if h := visit(w, ours); h.Service != "ours" {
		t.Errorf("answers as %+v", h)
	}
	for _, x := range []*harness.Node{owner, w} {
		if n := len(harness.Items[json.RawMessage](x, "tasks")); n != 1 {
			t.Errorf("one node has %d tasks", n)
		}
	}
	w.Terminate()
	checkAlive(w, ours)
	if r := w.Warren(append(dirFlags(w), "reset")...); r.Code == 0 {
		t.Errorf("flags before the verb: %+v", r)
	}
	if r := w.Warren("stop", "--tasks", "--containerd", socket); r.Code != 0 {
		t.Errorf("stop: %+v", r)
	}
	awaitNoOrphans(w)
	checkAlive(owner, theirs)
	w.StartAlone("--containerd", socket)
	w.AwaitReady()
	w.AwaitTask("ours", "runs again", ready)
	w.Terminate()
	r := w.Warren("reset", "--yes", "--containerd", socket)
	if r.Code != 0 || !strings.HasPrefix(r.Stderr, "removed the node in ") {
		t.Fatalf("reset: %+v", r)
	}
	awaitNoOrphans(w)
	checkAlive(owner, theirs)
}
