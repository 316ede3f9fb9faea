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
func (c *cluster) checkAllReachable(when string, tasks []v1.Task) {
	c.T.Helper()
	c.checkAllEcho(when, tasks)
	address := c.machines[0].vip("web", len(tasks))
	for _, from := range tasks {
		m := c.machineOf(from)
		ns := filepath.Join(m.RunDir, "netns", from.Metadata.Name)
		c.Await(when+", "+from.Metadata.Name+" finds web by its name", func() bool { return c.lookup(from, "web") == address })
		c.awaitAnswers(when+", a task on "+m.Name, ns, address+":80", tasks)
		c.awaitAnswers(when+", the machine "+m.Name, m.NetNS, "127.0.0.1:8000", tasks)
		c.checkUDP(when+", a task on "+m.Name, ns, address)
	}
}

// TestMesh checks that every task reaches every other, whatever happens to warren and the machines, and that nobody in between can read the
// traffic.
func TestMesh(t *testing.T) {
	c := newCluster(t)
	m, a := c.start("m", "a")[0], c.machines[1]
	b := c.machine("b")
	at := b.Address.Addr().String() + ":7100"
	b.Flags = []string{"--mesh-port", "7100", "--mesh-endpoint", at}
	b.Join(m)
	m.AwaitNodes(v1.NodeReady, "b")
	b.ImportImage(m)
	m.Apply(everywhere)
	tasks := m.awaitTasks(3)
	c.startEcho(tasks...)
	if packets, plain := a.capture(func() { c.checkAllReachable("at first", tasks) }); packets == 0 || plain > 0 {
		t.Errorf("%d of %d packets on the cable were in plain text", plain, packets)
	}
	c.Await("m says how it reaches the others", func() bool {
		out := m.Ctl("get", "nodes", "-o", "wide")
		return strings.Contains(out, "HANDSHAKE") && strings.Count(out, "direct") == 2 && strings.Contains(out, at)
	})
	if n := m.getNode("b"); !slices.Equal(n.Status.Endpoints, []string{at}) {
		t.Errorf("b says that it is at %q", n.Status.Endpoints)
	}
	c.testWarrenKilled(a, b)
	c.testAddressChanged(a)
	c.testRebooted(b)
	c.testAllRebooted()
	c.testNodeRemoved(a)
	if out, err := b.Warren("stop", "--tasks").CombinedOutput(); err != nil || len(b.tunnelProcesses()) > 0 {
		t.Errorf("stop with all that belongs to it: %v %s, left %v", err, out, b.tunnelProcesses())
	}
}

// testWarrenKilled checks that connections between tasks survive kills of warren at both ends.
func (c *cluster) testWarrenKilled(a, b *machine) {
	c.T.Helper()
	tasks := c.machines[0].awaitTasks(3)
	stop := c.stream(tasks[0], tasks[1])
	for _, x := range []*machine{a, b} {
		x.restart(testbed.Warren)
	}
	c.checkAllReachable("after warren was killed", tasks)
	if lost, sent := stop(); lost > 0 {
		c.T.Errorf("%d of %d packets were lost while warren was killed and started", lost, sent)
	}
	pids := a.tunnelProcesses()
	if len(pids) > 1 {
		c.T.Errorf("%d processes for tunnels on one node", len(pids))
	}
	if len(pids) == 1 { // this kernel has no WireGuard
		if err := a.Kill(testbed.Other); err != nil {
			c.T.Fatal(err)
		}
		c.checkAllEcho("after the tunnels' own process was killed", tasks)
	}
}

// testAddressChanged gives a machine another address.
func (c *cluster) testAddressChanged(a *machine) {
	c.T.Helper()
	if err := a.ChangeAddress(); err != nil {
		c.T.Fatal(err)
	}
	c.checkAllReachable("after a got another address", c.machines[0].awaitTasks(3))
}

// testRebooted turns a machine off and on.
func (c *cluster) testRebooted(b *machine) {
	c.T.Helper()
	before := c.machines[0].awaitTasks(3)
	if err := b.Reboot(); err != nil {
		c.T.Fatal(err)
	}
	c.checkAllReachable("while b is off", slices.DeleteFunc(slices.Clone(before), func(t v1.Task) bool { return t.Spec.Node == b.Name }))
	b.Start(append([]string{"run"}, b.Flags...)...)
	c.checkAllReachable("after b was switched off and on", c.awaitRestarted(before, b))
}

// testAllRebooted cuts the power of all machines at once.
func (c *cluster) testAllRebooted() {
	c.T.Helper()
	before := c.machines[0].awaitTasks(3)
	for _, m := range c.machines {
		if err := m.Reboot(); err != nil {
			c.T.Fatal(err)
		}
	}
	c.machines[0].StartManager()
	for _, m := range c.machines[1:] {
		m.Start(append([]string{"run"}, m.Flags...)...)
	}
	c.checkAllReachable("after a power cut", c.awaitRestarted(before, c.machines...))
}

// awaitRestarted waits until the tasks of rebooted machines run again, and returns all tasks.
func (c *cluster) awaitRestarted(before []v1.Task, off ...*machine) (tasks []v1.Task) {
	c.T.Helper()
	for _, m := range off {
		c.machines[0].AwaitNodes(v1.NodeReady, m.Name)
	}
	c.Await("tasks of machines that were off run again", func() bool {
		tasks = c.machines[0].awaitTasks(3)
		return !slices.ContainsFunc(tasks, func(t v1.Task) bool {
			return slices.Contains(off, c.machineOf(t)) && slices.ContainsFunc(before, func(o v1.Task) bool { return o.Status.StartedAt.Equal(t.Status.StartedAt) })
		})
	})
	c.startEcho(tasks...)
	return tasks
}

// testNodeRemoved checks that a removed node is no peer any more, and can join again under its name.
func (c *cluster) testNodeRemoved(a *machine) {
	c.T.Helper()
	m := c.machines[0]
	key := m.getNode(a.Name).Status.PublicKey
	m.Ctl("node", "rm", a.Name, "--force")
	c.Await("the others forget the key of a node that was removed", func() bool { return !slices.Contains(m.peers(), key) && !slices.Contains(c.machines[2].peers(), key) })
	if err := a.Kill(testbed.Warren); err != nil {
		c.T.Fatal(err)
	}
	a.ip("link", "add", "mine", "type", "bridge")
	a.ip("link", "set", "mine", "up")
	a.ip("route", "add", "10.0.200.0/24", "dev", "mine")
	a.ip("rule", "add", "pref", "99", "to", "10.0.200.0/24", "lookup", "99")
	if out, err := a.Program("nft", "add", "table", "ip", "mine").CombinedOutput(); err != nil {
		c.T.Fatalf("nft: %v %s", err, out)
	}
	if out, err := a.Warren("reset", "--yes").CombinedOutput(); err != nil {
		c.T.Fatalf("reset: %v %s", err, out)
	}
	a.checkReset()
	tables, _ := a.Program("nft", "list", "tables").CombinedOutput()
	if left := a.ip("rule") + a.ip("route") + string(tables); !strings.Contains(left, "lookup 99") || !strings.Contains(left, "10.0.200.0/24 dev mine") || !strings.Contains(left, "table ip mine") {
		c.T.Errorf("a reset has touched what is of others:\n%s", left)
	}
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, a.Name)
	a.ImportImage(m)
	tasks := m.awaitTasks(3)
	c.startEcho(tasks...)
	c.checkAllReachable("after a joined again", tasks)
}

// TestKeys replaces the keys of nodes while their tasks communicate. Only packets in transit at that moment are lost.
func TestKeys(t *testing.T) {
	c := newCluster(t)
	m, a := c.machine("m"), c.machine("a")
	m.StartManager("--mesh-key-age", "5s")
	m.AwaitNodes(v1.NodeReady, "m")
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(everywhere)
	tasks := m.awaitTasks(2)
	c.startEcho(tasks...)
	c.checkAllEcho("at first", tasks)
	stop := c.stream(tasks[0], tasks[1])
	seen := map[string]bool{}
	c.Await("m has replaced its key twice", func() bool {
		for _, key := range a.peers() {
			seen[key] = true
		}
		return len(seen) > 2 && len(a.peers()) == 1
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
	c := newCluster(t)
	m, a, b := c.machine("m"), c.machine("a"), c.machine("b")
	m.ip("link", "add", "lan", "type", "bridge")
	m.ip("addr", "add", "10.0.7.9/24", "dev", "lan")
	if out, err := m.Warren("run", "--node-name", "m", "--listen", m.APIAddress(), "--task-network", "10.0.0.0/16").CombinedOutput(); err == nil ||
		!strings.Contains(string(out), "10.0.0.0/16 overlaps with 10.0.7.0/24, which this host has on lan") {
		t.Errorf("a network that the host has: %v\n%s", err, out)
	}
	m.ip("link", "set", "lan", "up")
	m.ip("route", "add", "10.64.3.0/24", "dev", "lan")
	servers := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(servers, []byte("nameserver 10.129.0.53\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := m.Program("unshare", "--mount", "sh", "-c", "mount --bind "+servers+" /etc/resolv.conf && exec "+m.Binary("warren")+" run --node-name m --listen "+m.APIAddress()).Start(); err != nil {
		t.Fatal(err)
	}
	m.AwaitNodes(v1.NodeReady, "m")
	if got := harness.Items[v1.Cluster](m, "clusters"); len(got) != 1 || got[0].Spec.TaskNetwork != "10.192.0.0/16" || got[0].Spec.ServiceNetwork != "10.193.0.0/16" {
		t.Errorf("the cluster has %+v", got)
	}
	m.testResolvConfChange(servers)
	a.ip("link", "add", "lan", "type", "bridge")
	a.ip("addr", "add", "10.192.1.9/16", "dev", "lan")
	a.Join(m)
	c.Await("the manager hears that a cannot join the others", func() bool {
		out, _, _ := m.Try("describe", "node/a")
		return strings.Contains(out, "MeshFailed") && strings.Contains(out, "contains 10.192.1.9, this host's address on lan")
	})
	a.ip("link", "del", "lan")
	c.Await("a joins the others when nothing is in the way", func() bool {
		out, _, _ := m.Try("describe", "node/a")
		return strings.Contains(out, "MeshJoined")
	})
	b.StartManager("--task-network", "10.77.0.0/20", "--service-network", "10.78.0.0/24")
	b.AwaitNodes(v1.NodeReady, "b")
	c.Await("b has a part of its own network", func() bool { return b.getNode("b").Status.Subnet == "10.77.1.0/24" })
	if a := v1.MeshAddress("10.77.0.0/20", "10.77.1.0/24"); a != netip.MustParseAddr("10.77.0.1") {
		t.Error(a)
	}
}

// testResolvConfChange changes the machine's resolvers, also for a running task with options of its own.
func (m *machine) testResolvConfChange(file string) {
	m.T.Helper()
	m.ImportImage(m)
	m.Apply("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: 'warren.io/hello:1', dns: {options: ['ndots:2']}}\n")
	own := fmt.Sprintf("/proc/%d/root/etc/resolv.conf", m.awaitTasks(1)[0].Status.PID)
	if err := os.WriteFile(file, []byte("nameserver 10.129.0.53\nsearch example.org\n"), 0o644); err != nil {
		m.T.Fatal(err)
	}
	m.Await("the task looks there, too", func() bool {
		text, err := os.ReadFile(own)
		return err == nil && strings.Contains(string(text), "search warren example.org\n") && strings.Contains(string(text), "ndots:2")
	})
	m.Ctl("delete", "service/web")
}
