//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/client"
)

// removeForGood removes the node x, and checks that it is no member once the command has ended.
func (m *machine) removeForGood(at *machine) {
	m.T.Helper()
	at.Ctl("node", "rm", "x", "--force", "--timeout", "1s")
	if at.Name == m.Name && slices.ContainsFunc(m.managers(), func(s client.MemberStatus) bool { return s.Name == "x" }) {
		m.T.Error("x is still a manager after node rm")
	}
}

// checkStaysOut waits until a removed machine has tried to come back as a worker.
func (m *machine) checkStaysOut(x *machine) {
	m.T.Helper()
	isRefused := func() bool { return x.hasLogged("or its name was given to another machine") }
	m.Await(x.Name+" is refused", func() bool { return isRefused() || m.state("x") == v1.NodeReady })
	if names := m.nodeNames(); slices.Contains(names, "x") {
		m.T.Fatalf("%s has come back: the nodes are %v", x.Name, names)
	}
	if x.hasKeyFile("ca.sealed") {
		m.T.Errorf("%s has kept the authority", x.Name)
	}
}

// joinAsX joins a new machine under the name x.
func (c *cluster) joinAsX(name, role string, at *machine) *machine {
	c.T.Helper()
	x := c.machine(name)
	token := strings.TrimSpace(at.Ctl("token", "create", "--role", role))
	x.Start("join", at.APIAddress(), "--token", token, "--node-name", "x", "--listen", "0.0.0.0:7070")
	at.awaitLine(`x +Ready +`+role, "get", "nodes")
	if role != "worker" {
		at.awaitLine(`x +(follower|leader|witness|standby) +yes`, "cluster", "status")
	}
	return x
}

// TestRemovedLeaderGetsNoSecret follows help stolen-machine for a leader that is still connected.
func TestRemovedLeaderGetsNoSecret(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	x, m := c.machine("x"), c.machine("m")
	x.StartManager()
	x.AwaitNodes(v1.NodeReady, "x")
	m.JoinAsManager(x)
	c.awaitQuorum(x, x, m)
	m.AwaitNodes(v1.NodeReady, "x", "m")
	c.Await("the image is imported", func() bool {
		_, _, err := m.Try("image", "import", artifacts.HelloTar)
		return err == nil
	})

	m.removeForGood(m)
	m.Ctl("create", "secret", "later", "--from-literal", "password=new")
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1", mode: Global, mounts: [{secret: later}]}}`, "--wait")
	m.checkStaysOut(x)
	for _, d := range harness.Items[v1.Delivery](m, "deliveries") {
		if d.Spec.Node == "x" {
			t.Errorf("x has got %s", d.Metadata.Name)
		}
	}
	if n := x.countTasks(); n > 0 {
		t.Errorf("x runs %d tasks", n)
	}
}

// TestRemovalIsFinal removes machines of each role and in each state. They all have the same name, one after the other.
func TestRemovalIsFinal(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, other := c.machine("m"), c.machine("other")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	connected := func(*machine) { m.removeForGood(m) }
	byItself := func(x *machine) { m.removeForGood(x) }
	cutOff := func(x *machine) {
		c.succeed(x.Cut())
		m.removeForGood(m)
		c.succeed(x.Heal())
	}
	restarted := func(x *machine) {
		x.KillWarren()
		m.removeForGood(m)
		m.crashAndStart()
		x.Start("run")
	}
	for _, tc := range []struct {
		name, role string
		remove     func(*machine)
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
			other.JoinAsManager(m)
			c.awaitQuorum(m, m, other)
		}
		x := c.joinAsX(tc.name, tc.role, m)
		tc.remove(x)
		m.checkStaysOut(x)
		x.KillWarren()
	}
	_, errs, err := m.Try("node", "rm", "m", "other", "--force", "--timeout", "1s")
	if err == nil || !strings.Contains(errs, "it is the only one") {
		t.Errorf("removing all managers at once: %v %s", err, errs)
	}
}
