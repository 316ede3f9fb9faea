//go:build e2e

package cluster

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestStartedAlone checks that a node counts as started, and so holds up no boot, when it is a worker without managers or a locked manager
// without a quorum.
func TestStartedAlone(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	a, b, w := c.machine("a"), c.machine("b"), c.machine("w")
	a.StartManager()
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAsManager(a)
	w.Join(a)
	c.awaitQuorum(a, a, b)
	a.AwaitNodes(v1.NodeReady, "b", "w")
	a.Ctl("cluster", "update", "--autolock")
	a.Await("the key is gone", func() bool { return !a.hasKeyFile("unlock.key") })
	c.killWarren(a, b, w)
	for _, m := range []*machine{w, a} {
		m.Start("run")
		if out, err := m.Warren("wait", "--timeout", harness.Timeout.String()).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", m.Name, err, out)
		}
	}
}
