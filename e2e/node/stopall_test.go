//go:build e2e

package node

import (
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
)

// TestStopAll leaves no process, link or rule, whether or not the node was running, and loses nothing.
func TestStopAll(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"ports: [{port: 80, targetPort: 8080}]"), "--wait")
	for _, before := range []func(){w.terminate, func() {}} {
		before()
		if r := w.run("", artifacts.Warren, append([]string{"stop", "--all"}, w.dirFlags()...)...); r.code != 0 {
			t.Fatalf("stop --all: %+v", r)
		}
		w.awaitNoProcesses()
		if left := w.run("", "ip", "-o", "link").out + w.run("", "nft", "list", "ruleset").out; strings.Contains(left, "warren") {
			t.Errorf("links or rules are left: %s", left)
		}
		w.start()
		w.ready()
		w.visit(w.awaitTask("web", "runs again", ready))
	}
}
