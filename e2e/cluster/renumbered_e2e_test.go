//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// shippable starts three managers and a worker. The first manager is the relay of the mesh.
func shippable(c *harness.Cluster) (m1, m2, m3, w *harness.Node) {
	m1, m2, m3, w = c.Add("m1"), c.Add("m2"), c.Add("m3"), c.Add("w")
	m1.StartManager() // at one address, which it will lose; the others listen on all
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	m1.AwaitQuorum(m1, m2, m3)
	w.Join(m1)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
	c.Await("all nodes are in the mesh", func() bool {
		nodes := harness.Items[v1.Node](m1, "nodes")
		return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n v1.Node) bool { return len(n.Status.Endpoints) == 0 })
	})
	awaitFollowing(w, m1)
	return m1, m2, m3, w
}

// TestRenumbered changes all addresses while the machines are off, and then while they run without the relay of the
// mesh. They find each other by themselves.
func TestRenumbered(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3, w := shippable(c)
	checkNeverDown := watchDowns(c, m2)
	awaitFoundAgain := func(managers ...*harness.Node) {
		for _, at := range managers {
			at.AwaitQuorum(managers...)
		}
		awaitFollowing(w, m2)
		checkNeverDown(append(managers, w)...)
	}

	for _, m := range c.Nodes {
		m.CutPower()
		harness.Must(c.T, m.ChangeAddress())
	}
	for _, m := range c.Nodes {
		m.Start("run")
	}
	awaitFoundAgain(m1, m2, m3)

	m1.CutPower()
	for _, m := range c.Nodes {
		harness.Must(c.T, m.ChangeAddress())
	}
	awaitFoundAgain(m2, m3)
	m1.Start("run")
	m1.AwaitQuorum(m1, m2, m3)
}

// TestAllAddressesChange changes the addresses of all machines while they are off. One manager is recovered alone, the others and the
// worker are told where it is, and the cluster is whole again.
func TestAllAddressesChange(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3, w := shippable(c)
	m1.Ctl("label", "node/w", "floor=2")
	m2.Ctl("get", "node/w") // which has the label from then on: it continues with what it has
	for _, x := range c.Nodes {
		x.KillWarren()
	}
	for _, m := range c.Nodes {
		if err := m.ChangeAddress(); err != nil {
			t.Fatal(err)
		}
	}
	m2.Warren("recover", "--alone").Must()
	m2.Start("run")
	for _, m := range []*harness.Node{m1, m3, w} {
		m.Start("run", "--managers", m2.APIAddress())
	}
	m2.AwaitQuorum(m1, m2, m3)
	m2.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
	if out := m1.Ctl("get", "node/w", "-o", "jsonpath={.metadata.labels.floor}"); !strings.Contains(out, "2") {
		t.Errorf("the label of before is %q", out)
	}

	// From now on they know without being told.
	m1.KillWarren()
	w.KillWarren()
	m1.Start("run")
	w.Start("run")
	m1.AwaitQuorum(m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
}

// TestLateAddress assigns a machine's address after warren has started, from the network that clusters use by default.
func TestLateAddress(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	if err := m.RemoveAddress(); err != nil {
		t.Fatal(err)
	}
	m.Start("run")
	c.Await("it waits for an address", func() bool {
		log := m.Log()
		return strings.Contains(log, "waiting for an IPv4 address")
	})
	m.Run("", "ip", "address", "add", "10.0.1.5/24", "dev", "eth0").Must()
	var network string
	c.Await("there is a cluster", func() bool {
		network = m.Try("get", "cluster", "-o", "jsonpath={.items[0].spec.taskNetwork}").Out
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
	c := harness.New(t)
	m1, m2, m3 := c.Add("m1"), c.Add("m2"), c.Add("m3")
	m1.StartManager() // at one address, which it will lose; the others listen on all
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	leader := m1.AwaitQuorum(m1, m2, m3)
	for _, m := range c.Nodes {
		m.ImportImage(m)
	}
	setLiveness(m1, "1s", "30s", "5m") // however long a busy machine takes to restart a manager
	m1.Apply(web)
	tasks := m1.AwaitTasks(3, "m1", "m2", "m3")
	for _, m := range []*harness.Node{without(c.Nodes, leader)[0], leader} {
		if err := m.ChangeAddress(); err != nil {
			t.Fatal(err)
		}
		awaitFound(c, m)
	}
	c.CheckUntouched("managers got other addresses", tasks, m1.AwaitTasks(3, "m1", "m2", "m3"))

	m3.CutPower()
	if err := m3.RemoveAddress(); err != nil {
		t.Fatal(err)
	}
	m3.Start("run")
	name := harness.TasksOn(tasks, "m3")[0].Metadata.Name
	c.Await("a task runs on a manager without an address", func() bool { return strings.Contains(visitTask(m3, name), "s3cr3t") })
	if err := m3.ChangeAddress(); err != nil {
		t.Fatal(err)
	}
	awaitFound(c, m3)
	c.CheckUntouched("one was switched off and on", slices.Concat(harness.TasksOn(tasks, "m1"), harness.TasksOn(tasks, "m2")), m1.AwaitTasks(3, "m1", "m2", "m3"))
}

// awaitFound waits until all managers are present and know the address of this one.
func awaitFound(c *harness.Cluster, m *harness.Node) {
	c.T.Helper()
	for _, at := range c.Nodes {
		c.Await(at.Name+" knows the address of "+m.Name, func() bool {
			return slices.ContainsFunc(at.Managers(), func(s rpc.MemberStatus) bool { return s.Name == m.Name && s.Address == m.APIAddress() })
		})
		at.AwaitQuorum(c.Nodes...)
	}
	c.Nodes[0].AwaitNodes(v1.NodeReady, "m1", "m2", "m3")
}
