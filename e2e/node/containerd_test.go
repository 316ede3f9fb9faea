//go:build e2e

package node

import (
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
)

// TestContainerdOfSomebodyElse uses a running containerd for the node's own containers only, and removes just those from it.
func TestContainerdOfSomebodyElse(t *testing.T) {
	t.Parallel()
	owner := startNode(t)
	owner.Apply(service("theirs", image), "--wait")
	theirs := owner.awaitTask("theirs", "runs", ready)
	socket := filepath.Join(owner.Host.RunDir, "containerd", "containerd.sock")

	w := newTestNode(t)
	w.Env = append(w.Env, "TMPDIR=/proc/none") // a node needs no temporary directory
	w.start("--containerd", socket)
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("ours", image), "--wait")
	ours := w.awaitTask("ours", "runs", ready)
	if h := w.visit(ours); h.Service != "ours" {
		t.Errorf("answers as %+v", h)
	}
	for _, x := range []*testNode{owner, w} {
		if n := len(x.list("tasks")); n != 1 {
			t.Errorf("one node has %d tasks", n)
		}
	}
	w.terminate()
	w.checkAlive(ours)
	if r := w.run("", artifacts.Warren, append(w.dirFlags(), "reset")...); r.code == 0 {
		t.Errorf("flags before the verb: %+v", r)
	}
	if r := w.run("", artifacts.Warren, "stop", "--tasks", "--containerd", socket); r.code != 0 {
		t.Errorf("stop: %+v", r)
	}
	w.awaitNoOrphans()
	owner.checkAlive(theirs)
	w.start("--containerd", socket)
	w.ready()
	w.awaitTask("ours", "runs again", ready)
	w.terminate()
	r := w.run("", artifacts.Warren, "reset", "--yes", "--containerd", socket)
	if r.code != 0 || !strings.HasPrefix(r.err, "removed the node in ") {
		t.Fatalf("reset: %+v", r)
	}
	w.awaitNoOrphans()
	owner.checkAlive(theirs)
}
