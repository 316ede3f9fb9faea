//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// removeForGood removes the node x, and checks that it is no member once the command has ended.
func removeForGood(m, at *harness.Node) {
	m.T.Helper()
	at.Ctl("node", "rm", "x", "--force", "--timeout", "1s")
	if at.Name == m.Name && slices.ContainsFunc(m.Managers(), func(s rpc.MemberStatus) bool { return s.Name == "x" }) {
		m.T.Error("x is still a manager after node rm")
	}
}

// checkStaysOut waits until a removed machine has tried to come back as a worker.
func checkStaysOut(m, x *harness.Node) {
	m.T.Helper()
	isRefused := func() bool { return x.HasLogged("or its name was given to another machine") }
	m.Await(x.Name+" is refused", func() bool { return isRefused() || m.NodeStatus("x").State == v1.NodeReady })
	if names := nodeNames(m); slices.Contains(names, "x") {
		m.T.Fatalf("%s has come back: the nodes are %v", x.Name, names)
	}
	if hasKeyFile(x, "ca.sealed") {
		m.T.Errorf("%s has kept the authority", x.Name)
	}
}

// joinAsX joins a new machine under the name x.
func joinAsX(c *harness.Cluster, name, role string, at *harness.Node) *harness.Node {
	c.T.Helper()
	x := c.Add(name)
	token := strings.TrimSpace(at.Ctl("token", "create", "--role", role))
	x.Start("join", at.APIAddress(), "--token", token, "--node-name", "x", "--listen", "0.0.0.0:7070")
	at.AwaitOutput(`^x +Ready +`+role, "get", "nodes")
	if role != "worker" {
		at.AwaitOutput(`^x +(follower|leader|witness|standby) +yes`, "cluster", "status")
	}
	return x
}

// TestRemovedLeaderGetsNoSecret follows help stolen-machine for a leader that is still connected.
func TestRemovedLeaderGetsNoSecret(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	x, m := c.Add("x"), c.Add("m")
	x.StartCluster()
	m.JoinAs("manager", x)
	x.AwaitQuorum(x, m)
	m.AwaitNodes(v1.NodeReady, "x", "m")
	m.AwaitCtl("image", "import", artifacts.HelloTar)

	removeForGood(m, m)
	m.Ctl("create", "secret", "later", "--from-literal", "password=new")
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1", mode: Global, mounts: [{secret: later}]}}`, "--wait")
	checkStaysOut(m, x)
	for _, d := range harness.Items[v1.Delivery](m, "deliveries") {
		if d.Spec.Node == "x" {
			t.Errorf("x has got %s", d.Metadata.Name)
		}
	}
	if n := countTasks(x); n > 0 {
		t.Errorf("x runs %d tasks", n)
	}
}

// TestRemovalIsFinal removes machines of each role and in each state. They all have the same name, one after the other.
func TestRemovalIsFinal(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, other := c.Add("m"), c.Add("other")
	m.StartCluster()
	connected := func(*harness.Node) { removeForGood(m, m) }
	byItself := func(x *harness.Node) { removeForGood(m, x) }
	cutOff := func(x *harness.Node) {
		harness.Must(c.T, x.Cut())
		removeForGood(m, m)
		harness.Must(c.T, x.Heal())
	}
	restarted := func(x *harness.Node) {
		x.KillWarren()
		removeForGood(m, m)
		crashAndStart(m)
		x.Start("run")
	}
	for _, tc := range []struct {
		name, role string
		remove     func(*harness.Node)
		needsThird bool // two managers cannot remove one that is away
	}{
		{"standby", "standby", connected, false},
		{"scut", "standby", cutOff, false},
		{"woff", "worker", restarted, false},
		{"mself", "manager", byItself, false},
		{"witness", "witness", connected, true},
		{"mcut", "manager", cutOff, true},
		{"moff", "manager", restarted, true},
	} {
		if tc.needsThird && other.Cmd == nil {
			other.JoinAs("manager", m)
			m.AwaitQuorum(m, other)
		}
		x := joinAsX(c, tc.name, tc.role, m)
		tc.remove(x)
		checkStaysOut(m, x)
		x.KillWarren()
	}
	r := m.Try("node", "rm", "m", "other", "--force", "--timeout", "1s")
	if r.OK() || !strings.Contains(r.Stderr, "it is the only one") {
		t.Errorf("removing all managers at once: %v", r)
	}
}
