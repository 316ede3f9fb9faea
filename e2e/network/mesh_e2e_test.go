//go:build e2e

package network

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

const everywhere = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: warren.io/hello:1
  mode: Global
  readiness: {http: {port: 8080}}
  ports:
  - {port: 80, targetPort: 8080, publish: Cluster, hostPort: 8000}
  - {port: 7777, protocol: UDP}
`

// checkAllReachable checks that tasks reach each other, and their service by its virtual IP, its name and its published port.
func checkAllReachable(c *harness.Cluster, when string, tasks []v1.Task) {
	c.T.Helper()
	checkAllEcho(c, when, tasks)
	address := awaitVIP(c.Nodes[0], "web", len(tasks))
	for _, from := range tasks {
		m := c.Named(from.Spec.Node)
		ns := filepath.Join(m.RunDir, "netns", from.Metadata.Name)
		c.Await(when+", "+from.Metadata.Name+" finds web by its name", func() bool { return lookup(c, from, "web") == address })
		awaitAnswers(c, when+", a task on "+m.Name, ns, address+":80", tasks)
		awaitAnswers(c, when+", the machine "+m.Name, m.NetNS, "127.0.0.1:8000", tasks)
		checkUDP(c, when+", a task on "+m.Name, ns, address)
	}
}

// TestMesh checks that every task reaches every other, whatever happens to warren and the machines, and that nobody in between can read the
// traffic.
func TestMesh(t *testing.T) {
	c := harness.New(t)
	m, a := c.Start("m", "a")[0], c.Nodes[1]
	b := c.Add("b")
	at := b.Address.Addr().String() + ":7100"
	b.Flags = []string{"--mesh-port", "7100", "--mesh-endpoint", at}
	b.Join(m)
	m.AwaitNodes(v1.NodeReady, "b")
	b.ImportImage(m)
	m.Apply(everywhere)
	tasks := m.AwaitTasks(3)
	startEcho(c, tasks...)
	if packets, plain := capture(a, func() { checkAllReachable(c, "at first", tasks) }); packets == 0 || plain > 0 {
		t.Errorf("%d of %d packets on the cable were in plain text", plain, packets)
	}
	c.Await("m says how it reaches the others", func() bool {
		out := m.Ctl("get", "nodes", "-o", "wide")
		return strings.Contains(out, "HANDSHAKE") && strings.Count(out, "direct") == 2 && strings.Contains(out, at)
	})
	if n := harness.Item[v1.Node](m, "nodes", "b"); !slices.Equal(n.Status.Endpoints, []string{at}) {
		t.Errorf("b says that it is at %q", n.Status.Endpoints)
	}
	testWarrenKilled(c, a, b)
	testAddressChanged(c, a)
	testRebooted(c, b)
	testAllRebooted(c)
	testNodeRemoved(c, a)
	if r := b.Warren("stop", "--tasks"); !r.OK() || len(tunnelProcesses(b)) > 0 {
		t.Errorf("stop with all that belongs to it: %v, left %v", r, tunnelProcesses(b))
	}
}

// testWarrenKilled checks that connections between tasks survive kills of warren at both ends.
func testWarrenKilled(c *harness.Cluster, a, b *harness.Node) {
	c.T.Helper()
	tasks := c.Nodes[0].AwaitTasks(3)
	stop := stream(c, tasks[0], tasks[1])
	for _, x := range []*harness.Node{a, b} {
		restart(x, testbed.Warren)
	}
	checkAllReachable(c, "after warren was killed", tasks)
	if lost, sent := stop(); lost > 0 {
		c.T.Errorf("%d of %d packets were lost while warren was killed and started", lost, sent)
	}
	pids := tunnelProcesses(a)
	if len(pids) > 1 {
		c.T.Errorf("%d processes for tunnels on one node", len(pids))
	}
	if len(pids) == 1 { // this kernel has no WireGuard
		if err := a.Kill(testbed.Other); err != nil {
			c.T.Fatal(err)
		}
		checkAllEcho(c, "after the tunnels' own process was killed", tasks)
	}
}

// testAddressChanged gives a machine another address.
func testAddressChanged(c *harness.Cluster, a *harness.Node) {
	c.T.Helper()
	if err := a.ChangeAddress(); err != nil {
		c.T.Fatal(err)
	}
	checkAllReachable(c, "after a got another address", c.Nodes[0].AwaitTasks(3))
}

// testRebooted turns a machine off and on.
func testRebooted(c *harness.Cluster, b *harness.Node) {
	c.T.Helper()
	before := c.Nodes[0].AwaitTasks(3)
	b.CutPower()
	checkAllReachable(c, "while b is off", slices.DeleteFunc(slices.Clone(before), func(t v1.Task) bool { return t.Spec.Node == b.Name }))
	b.StartAgain()
	checkAllReachable(c, "after b was switched off and on", awaitRestarted(c, before, b))
}

// testAllRebooted cuts the power of all machines at once.
func testAllRebooted(c *harness.Cluster) {
	c.T.Helper()
	before := c.Nodes[0].AwaitTasks(3)
	for _, m := range c.Nodes {
		m.CutPower()
	}
	c.Nodes[0].StartManager()
	for _, m := range c.Nodes[1:] {
		m.StartAgain()
	}
	checkAllReachable(c, "after a power cut", awaitRestarted(c, before, c.Nodes...))
}

// awaitRestarted waits until the tasks of rebooted machines run again, and returns all tasks.
func awaitRestarted(c *harness.Cluster, before []v1.Task, off ...*harness.Node) (tasks []v1.Task) {
	c.T.Helper()
	for _, m := range off {
		c.Nodes[0].AwaitNodes(v1.NodeReady, m.Name)
	}
	c.Await("tasks of machines that were off run again", func() bool {
		tasks = c.Nodes[0].AwaitTasks(3)
		return !slices.ContainsFunc(tasks, func(t v1.Task) bool {
			return slices.Contains(off, c.Named(t.Spec.Node)) && slices.ContainsFunc(before, func(o v1.Task) bool { return o.Status.StartedAt.Equal(t.Status.StartedAt) })
		})
	})
	startEcho(c, tasks...)
	return tasks
}

// testNodeRemoved checks that a removed node is no peer any more, and can join again under its name.
func testNodeRemoved(c *harness.Cluster, a *harness.Node) {
	c.T.Helper()
	m := c.Nodes[0]
	key := harness.Item[v1.Node](m, "nodes", a.Name).Status.PublicKey
	m.Ctl("node", "rm", a.Name, "--force")
	c.Await("the others forget the key of a node that was removed", func() bool { return !slices.Contains(peersOf(m), key) && !slices.Contains(peersOf(c.Nodes[2]), key) })
	a.KillWarren()
	runIP(a, "link", "add", "mine", "type", "bridge")
	runIP(a, "link", "set", "mine", "up")
	runIP(a, "route", "add", "10.0.200.0/24", "dev", "mine")
	runIP(a, "rule", "add", "pref", "99", "to", "10.0.200.0/24", "lookup", "99")
	a.Run("", "nft", "add", "table", "ip", "mine").Must()
	a.Warren("reset", "--yes").Must()
	checkReset(a)
	tables := a.Run("", "nft", "list", "tables").Text()
	if left := runIP(a, "rule") + runIP(a, "route") + tables; !strings.Contains(left, "lookup 99") || !strings.Contains(left, "10.0.200.0/24 dev mine") || !strings.Contains(left, "table ip mine") {
		c.T.Errorf("a reset has touched what is of others:\n%s", left)
	}
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, a.Name)
	a.ImportImage(m)
	tasks := m.AwaitTasks(3)
	startEcho(c, tasks...)
	checkAllReachable(c, "after a joined again", tasks)
}

// TestKeys replaces the keys of nodes while their tasks communicate. Only packets in transit at that moment are lost.
func TestKeys(t *testing.T) {
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartManager("--mesh-key-age", "5s")
	m.AwaitNodes(v1.NodeReady, "m")
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(everywhere)
	tasks := m.AwaitTasks(2)
	startEcho(c, tasks...)
	checkAllEcho(c, "at first", tasks)
	stop := stream(c, tasks[0], tasks[1])
	seen := map[string]bool{}
	c.Await("m has replaced its key twice", func() bool {
		for _, key := range peersOf(a) {
			seen[key] = true
		}
		return len(seen) > 2 && len(peersOf(a)) == 1
	})
	lost, sent := stop()
	replaced := len(seen) - 1 // a busy machine may see the switch half a second late; a node that does not look out for it sees it after 2 s
	if t.Logf("%d of %d packets were lost while the key was replaced %d times", lost, sent, replaced); lost > int64(50*replaced) {
		t.Error("these are too many")
	}
}

// TestNetworks checks that a cluster chooses networks that its first machine does not use, and that a joining machine which uses them is
// told so.
func TestNetworks(t *testing.T) {
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	runIP(m, "link", "add", "lan", "type", "bridge")
	runIP(m, "addr", "add", "10.0.7.9/24", "dev", "lan")
	if r := m.Warren("run", "--node-name", "m", "--listen", m.APIAddress(), "--task-network", "10.0.0.0/16"); r.OK() ||
		!strings.Contains(r.Text(), "10.0.0.0/16 overlaps with 10.0.7.0/24, which this host has on lan") {
		t.Errorf("a network that the host has: %v", r)
	}
	runIP(m, "link", "set", "lan", "up")
	runIP(m, "route", "add", "10.64.3.0/24", "dev", "lan")
	servers := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(servers, []byte("nameserver 10.129.0.53\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	m.StartCommand(m.Program("unshare", "--mount", "sh", "-c", "mount --bind "+servers+" /etc/resolv.conf && exec "+m.Binary("warren")+" run --node-name m --listen "+m.APIAddress()))
	m.AwaitNodes(v1.NodeReady, "m")
	if got := harness.Items[v1.Cluster](m, "clusters"); len(got) != 1 || got[0].Spec.TaskNetwork != "10.192.0.0/16" || got[0].Spec.ServiceNetwork != "10.193.0.0/16" {
		t.Errorf("the cluster has %+v", got)
	}
	testResolvConfChange(m, servers)
	runIP(a, "link", "add", "lan", "type", "bridge")
	runIP(a, "addr", "add", "10.192.1.9/16", "dev", "lan")
	a.Join(m)
	c.Await("the manager hears that a cannot join the others", func() bool {
		out := m.Try("describe", "node/a").Out
		return strings.Contains(out, "MeshFailed") && strings.Contains(out, "contains 10.192.1.9, this host's address on lan")
	})
	runIP(a, "link", "del", "lan")
	m.AwaitOutput("MeshJoined", "describe", "node/a")
	b.StartManager("--task-network", "10.77.0.0/20", "--service-network", "10.78.0.0/24")
	b.AwaitNodes(v1.NodeReady, "b")
	c.Await("b has a part of its own network", func() bool { return harness.Item[v1.Node](b, "nodes", "b").Status.Subnet == "10.77.1.0/24" })
	if a := v1.MeshAddress("10.77.0.0/20", "10.77.1.0/24"); a != netip.MustParseAddr("10.77.0.1") {
		t.Error(a)
	}
}

// testResolvConfChange changes the machine's resolvers, also for a running task with options of its own.
func testResolvConfChange(m *harness.Node, file string) {
	m.T.Helper()
	m.ImportImage(m)
	m.Apply("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: 'warren.io/hello:1', dns: {options: ['ndots:2']}}\n")
	own := fmt.Sprintf("/proc/%d/root/etc/resolv.conf", m.AwaitTasks(1)[0].Status.PID)
	if err := os.WriteFile(file, []byte("nameserver 10.129.0.53\nsearch example.org\n"), 0o644); err != nil {
		m.T.Fatal(err)
	}
	m.Await("the task looks there, too", func() bool {
		text, err := os.ReadFile(own)
		return err == nil && strings.Contains(string(text), "search warren example.org\n") && strings.Contains(string(text), "ndots:2")
	})
	m.Ctl("delete", "service/web")
}
