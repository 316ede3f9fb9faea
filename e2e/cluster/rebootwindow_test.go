//go:build e2e

package cluster

import (
	"os"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/release"
)

func (m remoteMachine) awaitWhy(node, want string) {
	m.T.Helper()
	m.Await("why node/"+node+" says "+want, func() bool {
		out, _, _ := m.Try("why", "node/"+node)
		return strings.Contains(out, want)
	})
}

// TestRebootWindowTakesTurns has two managers, a worker, one that cannot reboot, and one of the last release.
func TestRebootWindowTakesTurns(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, w := newRemoteMachine(c.Add("a")), newRemoteMachine(c.Add("b")), newRemoteMachine(c.Add("w"))
	fixed, old := c.Add("fixed"), c.Add("old")
	old.BinDir = releasedBinDir(t, release.Last)
	a.StartManager()
	a.AwaitNodes(v1.NodeReady, "a")
	token := strings.TrimSpace(a.Ctl("token", "create", "--role", "manager"))
	b.Start("join", a.APIAddress(), "--token", token, "--node-name", "b", "--listen", b.APIAddress())
	w.Join(a)
	fixed.Join(a)
	old.Join(a)
	a.AwaitNodes(v1.NodeReady, "b", "w", "fixed", "old")
	a.Ctl("patch", "cluster/warren", "-p", `{"spec": {"bootGrace": "15s"}}`)
	a.Ctl("cluster", "update", "--autolock")
	for _, n := range []*harness.Node{b.Node, w.Node, fixed} {
		a.must(os.WriteFile(n.RebootRequired(), nil, 0o600))
		a.awaitWhy(n.Name, "it has no reboot-window")
	}

	a.Ctl("cluster", "set", "reboot-window=00:00-24:00")
	a.awaitWhy("fixed", "does not reboot by itself: it runs with --reboot-command none")
	a.awaitWhy("b", "does not reboot by itself: it comes back locked")
	a.Await("w reboots", func() bool { return w.read("marks") != "" })
	a.Ctl("cluster", "update", "--autolock=false")
	a.expect(false, "node reboot b", "node w has its turn to reboot")
	a.must(w.Reboot())
	a.awaitWhy("b", "node w has not come back from its reboot")
	if b.read("marks") != "" {
		t.Fatal("b has rebooted while w was away")
	}

	w.Start("run")
	a.awaitWhy("w", "is ready")
	a.Await("one of two managers reboots", func() bool { return b.read("marks") != "" })
	a.Await("a worker refuses to reboot meanwhile", func() bool {
		_, errs, _ := a.Try("node", "reboot", "w", "--dry-run")
		return strings.Contains(errs, "node b has its turn to reboot")
	})
	a.Ctl("cluster", "set", "node/old", "pull-parallel=7")
	a.Await("the old worker still follows and reports", func() bool {
		return strings.Contains(a.Ctl("get", "node/old", "-o", "jsonpath={.status}"), "pull-parallel")
	})
	if got := len(w.read("marks")); got != 1 {
		t.Errorf("w has rebooted %d times, want 1", got)
	}
}
