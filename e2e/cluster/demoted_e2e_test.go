//go:build e2e

package cluster

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestDemotedWhileOff demotes a manager while it is off: it is told at its start, and continues as a worker.
func TestDemotedWhileOff(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3 := c.Add("m1"), c.Add("m2"), c.Add("m3")
	m1.StartCluster()
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	m1.AwaitQuorum(m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m2", "m3")
	m3.KillWarren()
	m1.Ctl("node", "demote", "m3")
	m1.AwaitQuorum(m1, m2)
	m3.Start("run")
	c.Await("it is a worker", func() bool {
		for _, n := range harness.Items[v1.Node](m1, "nodes") {
			if n.Metadata.Name == "m3" {
				return n.Status.Role == v1.RoleWorker && n.Status.State == v1.NodeReady
			}
		}
		return false
	})
	m1.Ctl("node", "promote", "m3")
	m3.AwaitQuorum(m1, m2, m3)

	for range 4 { // the latest request counts, whatever it was doing
		m1.Ctl("node", "demote", "m3")
		m1.Ctl("node", "promote", "m3")
	}
	m1.AwaitNodes(v1.NodeReady, "m3")
	m3.AwaitQuorum(m1, m2, m3)
}

// A script replaces the only manager faster than that one sends heartbeats.
func TestDemotedRightAfterJoin(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2 := c.Add("m1"), c.Add("m2")
	m1.StartCluster()
	m2.JoinAs("manager", m1)
	m2.AwaitNodes(v1.NodeReady, "m1", "m2")
	m2.Ctl("node", "demote", "m1")
	c.Await("it is a worker", func() bool {
		for _, n := range harness.Items[v1.Node](m2, "nodes") {
			if n.Metadata.Name == "m1" {
				return n.Status.Role == v1.RoleWorker && n.Status.State == v1.NodeReady
			}
		}
		return false
	})
}
