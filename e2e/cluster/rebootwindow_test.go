//go:build e2e

package cluster

import (
	"os"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestRebootWindowTakesTurns has two managers, a worker, and one that cannot reboot.
func TestRebootWindowTakesTurns(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, w := newRemoteMachine(c.Add("a")), newRemoteMachine(c.Add("b")), newRemoteMachine(c.Add("w"))
	fixed := c.Add("fixed")
	a.StartCluster()
	b.JoinAs("manager", a.Node, "--listen", b.APIAddress())
	w.Join(a.Node)
	fixed.Join(a.Node)
	a.AwaitNodes(v1.NodeReady, "b", "w", "fixed")
	a.Ctl("patch", "cluster/warren", "-p", `{"spec": {"bootGrace": "15s"}}`)
	a.Ctl("cluster", "update", "--autolock")
	for _, n := range []*harness.Node{b.Node, w.Node, fixed} {
		harness.Must(a.T, os.WriteFile(n.RebootRequired(), nil, 0o600))
		a.AwaitOutput("it has no reboot-window", "why", "node/"+n.Name)
	}

	a.Ctl("cluster", "set", "reboot-window=00:00-24:00")
	a.AwaitOutput("does not reboot by itself: it runs with --reboot-command none", "why", "node/"+"fixed")
	a.AwaitOutput("does not reboot by itself: it comes back locked", "why", "node/"+"b")
	a.Await("w reboots", func() bool { return w.read("marks") != "" })
	a.Ctl("cluster", "update", "--autolock=false")
	a.expect(false, "node reboot b", "node w has its turn to reboot")
	w.CutPower()
	a.AwaitOutput("node w has not come back from its reboot", "why", "node/"+"b")
	if b.read("marks") != "" {
		t.Fatal("b has rebooted while w was away")
	}

	w.Start("run")
	a.AwaitOutput("is ready", "why", "node/"+"w")
	a.Await("one of two managers reboots", func() bool { return b.read("marks") != "" })
	a.Await("a worker refuses to reboot meanwhile", func() bool {
		return strings.Contains(a.Try("node", "reboot", "w", "--dry-run").Stderr, "node b has its turn to reboot")
	})
	if got := len(w.read("marks")); got != 1 {
		t.Errorf("w has rebooted %d times, want 1", got)
	}
}
