//go:build e2e

package node

import (
	"strings"
	"testing"
)

// TestStopAll leaves no process, link or rule, whether or not the node was running, and loses nothing.
func TestStopAll(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"ports: [{port: 80, targetPort: 8080}]"), "--wait")
	for _, before := range []func(){w.Terminate, func() {}} {
		before()
		if r := w.Warren(append([]string{"stop", "--all"}, dirFlags(w)...)...); r.Code != 0 {
			t.Fatalf("stop --all: %+v", r)
		}
		awaitNoProcesses(w)
		if left := w.Run("", "ip", "-o", "link").Out + w.Run("", "nft", "list", "ruleset").Out; strings.Contains(left, "warren") {
			t.Errorf("links or rules are left: %s", left)
		}
		w.StartAlone()
		w.AwaitReady()
		visit(w, w.AwaitTask("web", "runs again", ready))
	}
}
