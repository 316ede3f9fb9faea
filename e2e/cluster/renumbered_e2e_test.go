//go:build e2e

package cluster

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/client"
)

// shippable starts three managers and a worker. The first manager is the relay of the mesh.
func (c *cluster) shippable() (m1, m2, m3, w *machine) {
	m1, m2, m3, w = c.machine("m1"), c.machine("m2"), c.machine("m3"), c.machine("w")
	m1.StartManager() // at one address, which it will lose; the others listen on all
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAsManager(m1)
	m3.JoinAsManager(m1)
	c.awaitQuorum(m1, m1, m2, m3)
	w.Join(m1)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
	c.Await("all nodes are in the mesh", func() bool {
		nodes := harness.Items[v1.Node](m1, "nodes")
		return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n v1.Node) bool { return len(n.Status.Endpoints) == 0 })
	})
	w.awaitFollowing(m1)
	return m1, m2, m3, w
}

// TestShipped switches all machines off, and on again with new addresses. They find each other by themselves.
func TestShipped(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m1, m2, m3, w := c.shippable()
	checkNeverDown := c.watchDowns(m2)
	for _, m := range c.machines {
		c.succeed(errors.Join(m.Reboot(), m.ChangeAddress()))
	}
	for _, m := range c.machines {
		m.Start("run")
	}
	for _, at := range []*machine{m1, m2, m3} {
		c.awaitQuorum(at, m1, m2, m3)
	}
	w.awaitFollowing(m2)
	checkNeverDown(c.machines...)
}

// TestRenumbered changes all addresses of running machines, the second time while the relay of the mesh is off.
func TestRenumbered(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m1, m2, m3, w := c.shippable()
	checkNeverDown := c.watchDowns(m2)
	renumber := func(managers ...*machine) {
		for _, m := range c.machines {
			c.succeed(m.ChangeAddress())
		}
		for _, at := range managers {
			c.awaitQuorum(at, managers...)
		}
		w.awaitFollowing(m2)
		checkNeverDown(append(managers, w)...)
	}
	renumber(m1, m2, m3)
	c.succeed(m1.Reboot())
	renumber(m2, m3)
	m1.Start("run")
	c.awaitQuorum(m1, m1, m2, m3)
}

// TestAllAddressesChange changes the addresses of all machines while they are off. One manager is recovered alone, the others and the
// worker are told where it is, and the cluster is whole again.
func TestAllAddressesChange(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m1, m2, m3, w := c.shippable()
	m1.Ctl("label", "node/w", "floor=2")
	m2.Ctl("get", "node/w") // which has the label from then on: it continues with what it has
	c.killWarren(c.machines...)
	for _, m := range c.machines {
		if err := m.ChangeAddress(); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := m2.Warren("recover", "--alone").CombinedOutput(); err != nil {
		t.Fatalf("recover --alone: %v %s", err, out)
	}
	m2.Start("run")
	for _, m := range []*machine{m1, m3, w} {
		m.Start("run", "--managers", m2.APIAddress())
	}
	c.awaitQuorum(m2, m1, m2, m3)
	m2.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
	if out := m1.Ctl("get", "node/w", "-o", "jsonpath={.metadata.labels.floor}"); !strings.Contains(out, "2") {
		t.Errorf("the label of before is %q", out)
	}

	// From now on they know without being told.
	c.killWarren(m1, w)
	m1.Start("run")
	w.Start("run")
	c.awaitQuorum(m1, m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
}

// TestLateAddress assigns a machine's address after warren has started, from the network that clusters use by default.
func TestLateAddress(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m := c.machine("m")
	if err := m.RemoveAddress(); err != nil {
		t.Fatal(err)
	}
	m.Start("run")
	c.Await("it waits for an address", func() bool {
		log, _ := os.ReadFile(m.LogFile)
		return strings.Contains(string(log), "waiting for an IPv4 address")
	})
	if out, err := m.Program("ip", "address", "add", "10.0.1.5/24", "dev", "eth0").CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	var network string
	c.Await("there is a cluster", func() bool {
		network, _, _ = m.Try("get", "cluster", "-o", "jsonpath={.items[0].spec.taskNetwork}")
		return network != ""
	})
	if strings.HasPrefix(network, "10.0.") {
		t.Errorf("its tasks have addresses of %s, in which the machine is", network)
	}
}

// TestAddressOfRunningManager changes the addresses of running managers, the leader among them, and boots one without an address. It starts
// its task all the same, and the others find it by themselves.
func TestAddressOfRunningManager(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m1, m2, m3 := c.machine("m1"), c.machine("m2"), c.machine("m3")
	m1.StartManager() // at one address, which it will lose; the others listen on all
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAsManager(m1)
	m3.JoinAsManager(m1)
	leader := c.awaitQuorum(m1, m1, m2, m3)
	for _, m := range c.machines {
		m.ImportImage(m)
	}
	m1.setLiveness("1s", "30s", "5m") // however long a busy machine takes to restart a manager
	m1.Apply(web)
	tasks := m1.awaitTasks(3, "m1", "m2", "m3")
	for _, m := range []*machine{without(c.machines, leader)[0], leader} {
		if err := m.ChangeAddress(); err != nil {
			t.Fatal(err)
		}
		c.awaitFound(m)
	}
	c.checkUntouched("managers got other addresses", tasks, m1.awaitTasks(3, "m1", "m2", "m3"))

	if err := m3.Reboot(); err != nil {
		t.Fatal(err)
	}
	if err := m3.RemoveAddress(); err != nil {
		t.Fatal(err)
	}
	m3.Start("run")
	name := tasksOn(tasks, "m3")[0].Metadata.Name
	c.Await("a task runs on a manager without an address", func() bool { return strings.Contains(m3.visit(name), "s3cr3t") })
	if err := m3.ChangeAddress(); err != nil {
		t.Fatal(err)
	}
	c.awaitFound(m3)
	c.checkUntouched("one was switched off and on", slices.Concat(tasksOn(tasks, "m1"), tasksOn(tasks, "m2")), m1.awaitTasks(3, "m1", "m2", "m3"))
}

// awaitFound waits until all managers are present and know the address of this one.
func (c *cluster) awaitFound(m *machine) {
	c.T.Helper()
	for _, at := range c.machines {
		c.Await(at.Name+" knows the address of "+m.Name, func() bool {
			return slices.ContainsFunc(at.managers(), func(s client.MemberStatus) bool { return s.Name == m.Name && s.Address == m.APIAddress() })
		})
		c.awaitQuorum(at, c.machines...)
	}
	c.machines[0].AwaitNodes(v1.NodeReady, "m1", "m2", "m3")
}
