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
	c := harness.New(t)
	a, b, w := c.Add("a"), c.Add("b"), c.Add("w")
	a.StartCluster()
	b.JoinAs("manager", a)
	w.Join(a)
	a.AwaitQuorum(a, b)
	a.AwaitNodes(v1.NodeReady, "b", "w")
	a.Ctl("cluster", "update", "--autolock")
	a.Await("the key is gone", func() bool { return !hasKeyFile(a, "unlock.key") })
	a.KillWarren()
	b.KillWarren()
	w.KillWarren()
	for _, m := range []*harness.Node{w, a} {
		m.Start("run")
		if r := m.Warren("wait", "--timeout", harness.Timeout.String()); !r.OK() {
			t.Errorf("%s: %v", m.Name, r)
		}
	}
}
