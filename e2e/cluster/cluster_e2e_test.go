//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

const web = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: "warren.io/hello:1", replicas: 3, env: {SECRET: s3cr3t}}
`

// TestWorkers follows the life of a small cluster: machines join, one is killed, one is cut off, the manager is killed.
func TestWorkers(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster()
	began := time.Now()
	a.Join(m)
	b.Join(m)
	m.AwaitNodes(v1.NodeReady, "a", "b")
	t.Logf("two workers were ready %s after their first command", time.Since(began).Round(time.Millisecond))
	testImages(c, m, a)
	bePatient(m)
	m.Apply(web)
	tasks := m.AwaitTasks(3, "m", "a", "b")
	for _, n := range []string{"m", "a", "b"} {
		if len(harness.TasksOn(tasks, n)) != 1 {
			t.Errorf("3 tasks on 3 nodes, %d on %s", len(harness.TasksOn(tasks, n)), n)
		}
	}
	testExecAcrossNodes(c, m, tasks)
	testUsage(c, m, tasks)
	testWorkerAPI(c, m, a, tasks)
	testWarrenKilled(c, m, a)
	testWorkerCutOff(c, m, b)
	testNoManager(c, m, a)
	testIdleWritesNothing(c, m)
	testWorkerStopped(c, m, a)
	testWorkerRebooted(c, m, a)
}

// TestNodesGo checks that tasks leave a drained worker, each after its successor serves, and follow a label that they require. A removed
// worker stays removed until it joins again, which it may do under its old name.
func TestNodesGo(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 2", 1))
	before := m.AwaitTasks(2, "m", "a")
	m.Ctl("node", "drain", "a", "--timeout", "1m")
	after := m.AwaitTasks(2, "m")
	c.CheckUntouched("a is drained", harness.TasksOn(before, "m"), after)
	old, next := harness.TasksOn(before, "a")[0], ""
	for _, x := range after {
		if x.Spec.Slot == old.Spec.Slot {
			next = x.Metadata.Name
		}
	}
	if why := m.Ctl("why", "task/"+old.Metadata.Name); !strings.Contains(why, next) || !strings.Contains(why, "drain") {
		t.Errorf("the task that was moved to %s:\n%s", next, why)
	}
	m.Ctl("node", "uncordon", "a")
	m.Ctl("label", "node/a", "zone=roof")
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 2, placement: {constraints: [node.labels.zone == roof]}", 1))
	m.AwaitTasks(2, "a")
	m.Ctl("label", "node/m", "zone=roof")
	m.Ctl("label", "node/a", "zone-")
	after = m.AwaitTasks(2, "m")
	m.Ctl("node", "rm", "a", "--force")
	c.Await("the removed worker hears that it is not wanted", func() bool {
		data := a.Log()
		return strings.Contains(data, "to rejoin: run warren reset there")
	})
	if nodes := harness.Items[v1.Node](m, "nodes"); len(nodes) != 1 {
		t.Errorf("%d nodes after one of two was removed", len(nodes))
	}
	a.KillWarren()
	a.Warren("reset", "--yes").Must()
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	c.CheckUntouched("a is back", after, m.AwaitTasks(2, "m"))
}

var lastColumn = regexp.MustCompile(`(?m)\S+$`)

// imageLines returns a machine's list of images, without their age.
func imageLines(m *harness.Node, args ...string) string {
	m.T.Helper()
	return lastColumn.ReplaceAllString(m.Ctl(append([]string{"image", "list"}, args...)...), "")
}

// testImages imports the image to all machines through the manager.
func testImages(c *harness.Cluster, m, a *harness.Node) {
	for _, x := range c.Nodes {
		x.ImportImage(m)
	}
	const hello = "warren.io/hello:1"
	m.Ctl("image", "pin", hello, "--node", "a")
	own, asked, other := imageLines(a), imageLines(m, "--node", "a"), imageLines(m)
	if !strings.Contains(own, hello) || own != asked || own == other {
		c.T.Errorf("a has\n%s the manager says of it\n%s and of itself\n%s", own, asked, other)
	}
	m.Ctl("image", "unpin", hello, "--node", "a")
	m.Ctl("image", "rm", hello, "--node", "a")
	if own := a.Ctl("image", "list"); strings.Contains(own, hello) {
		c.T.Errorf("removed from a, and there is\n%s", own)
	}
	m.Ctl("image", "import", artifacts.HelloTar, "--node", "a")
	r := m.Try("image", "list", "--node", "nowhere")
	if r.OK() || !strings.Contains(r.Stderr, `node "nowhere": not found`) {
		c.T.Errorf("images of no node: %v", r)
	}
	r = a.Try("image", "list", "--node", "b")
	if r.OK() || !strings.Contains(r.Stderr, "node a is a worker") {
		c.T.Errorf("images of another node at a worker: %v", r)
	}
}

// testExecAcrossNodes asks the manager for logs, files and processes on other nodes.
func testExecAcrossNodes(c *harness.Cluster, m *harness.Node, tasks []v1.Task) {
	for _, x := range tasks {
		name := x.Metadata.Name
		awaitHello(m, x)
		file := filepath.Join(c.T.TempDir(), "passwd")
		m.Ctl("cp", name+":/etc/passwd", file)
		if data, err := os.ReadFile(file); err != nil || !strings.Contains(string(data), "app") {
			c.T.Errorf("cp of %s: %q %v", name, data, err)
		}
		c.Await("a connection to "+name, func() bool { return strings.Contains(visitTask(m, name), name) })
		if out := m.Ctl("exec", name, "--", "/hello", "-lines", "2", "-exit", "0"); strings.Count(out, "\n") != 2 {
			c.T.Errorf("exec in %s: %q", name, out)
		}
	}
}

// testUsage reads the usage of all nodes at the manager.
func testUsage(c *harness.Cluster, m *harness.Node, tasks []v1.Task) {
	for _, x := range tasks {
		if out := m.Ctl("top", "tasks", "--node", x.Spec.Node, "--interval", "1ms"); strings.Count(out, "web-") != 1 || !strings.Contains(out, x.Metadata.Name) {
			c.T.Errorf("tasks of %s use\n%s", x.Spec.Node, out)
		}
		if out := m.Ctl("top", "nodes", "--node", x.Spec.Node, "--interval", "1ms"); !strings.Contains(out, "\n"+x.Spec.Node+" ") {
			c.T.Errorf("node %s uses\n%s", x.Spec.Node, out)
		}
	}
}

// testWorkerAPI checks that a worker shows its own tasks and changes nothing.
func testWorkerAPI(c *harness.Cluster, m, a *harness.Node, tasks []v1.Task) {
	got := harness.Items[v1.Task](a, "tasks")
	if len(got) != 1 || got[0].Spec.Node != "a" {
		c.T.Errorf("worker a sees %d tasks", len(got))
	}
	if nodes := harness.Items[v1.Node](a, "nodes"); len(nodes) != 1 || nodes[0].Metadata.Name != "a" {
		c.T.Errorf("worker a sees %d nodes", len(nodes))
	}
	if all := a.Ctl("get", "services", "-o", "yaml") + a.Ctl("get", "events", "-o", "yaml"); strings.Contains(all, "s3cr3t") {
		c.T.Error("worker a sees the environment of a service")
	}
	if out := a.Ctl("get", "tokens", "-o", "name"); strings.TrimSpace(out) != "" {
		c.T.Errorf("worker a sees tokens: %s", out)
	}
	r := a.Try("scale", "service/web", "--replicas", "1")
	if r.OK() || !strings.Contains(r.Stderr, "node a is a worker") || !strings.Contains(r.Stderr, "--server "+m.APIAddress()) {
		c.T.Errorf("scaling at a worker: %v", r)
	}
}

// testWarrenKilled kills warren on a worker, which returns once in time and once after its tasks were replaced.
func testWarrenKilled(c *harness.Cluster, m, a *harness.Node) {
	before := m.ReadyTasks()
	a.KillWarren()
	a.Start("run")
	c.Await("the worker takes its task over", func() bool {
		r := a.Try("logs", harness.TasksOn(before, "a")[0].Metadata.Name)
		return r.OK() && strings.Contains(r.Out, "hello")
	})
	m.AwaitNodes(v1.NodeReady, "a")
	c.CheckUntouched("worker killed and back", before, m.AwaitTasks(3, "m", "a", "b"))
}

// testWorkerCutOff checks that the tasks of a silent worker are started elsewhere, and that only the surplus is stopped when it is back.
func testWorkerCutOff(c *harness.Cluster, m, b *harness.Node) {
	setLiveness(m, "3s", "6s", "12s")
	moved := harness.TasksOn(m.AwaitTasks(3, "m", "a", "b"), "b")[0]
	began := time.Now()
	if err := b.Cut(); err != nil {
		c.T.Fatal(err)
	}
	m.AwaitNodes(v1.NodeDown, "b")
	down := time.Since(began)
	c.Await("it was suspected before", func() bool {
		return slices.ContainsFunc(harness.Items[v1.Event](m, "events"), func(e v1.Event) bool {
			return e.Spec.About.Name == "b" && e.Spec.Reason == "Silent" && e.Status.Last.After(began)
		})
	})
	var elsewhere []v1.Task
	c.Await("the task of the cut worker runs elsewhere", func() bool {
		elsewhere = slices.DeleteFunc(m.ReadyTasks(), func(t v1.Task) bool { return t.Spec.Node == "b" })
		return len(elsewhere) == 3
	})
	c.T.Logf("down %s after the cut, task runs elsewhere %s after it", down.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
	r := m.Try("logs", moved.Metadata.Name)
	if r.OK() || !strings.Contains(r.Stderr, "b") {
		c.T.Errorf("logs of a task on a cut node: %v", r)
	}
	began = time.Now()
	if err := b.Heal(); err != nil {
		c.T.Fatal(err)
	}
	m.AwaitNodes(v1.NodeReady, "b")
	c.T.Logf("ready %s after the cut was healed", time.Since(began).Round(time.Millisecond))
	after := m.AwaitTasks(3, "m", "a", "b")
	c.CheckUntouched("worker cut and healed", elsewhere, after)
	bePatient(m)
}

// testNoManager checks that tasks run on without a manager, and that a crashed one is restarted.
func testNoManager(c *harness.Cluster, m, a *harness.Node) {
	before := m.ReadyTasks()
	m.KillWarren()
	crashed := harness.TasksOn(before, "a")[0]
	a.KillTask(crashed)
	c.Await("the crashed task runs again without a manager", func() bool {
		ps, err := a.Processes()
		if err != nil {
			return false
		}
		for _, p := range ps {
			if p.Kind == testbed.Task && p.Task != "" && p.PID != crashed.Status.PID {
				return true
			}
		}
		return false
	})
	m.Start("run", "--listen", m.APIAddress())
	m.AwaitNodes(v1.NodeReady, "m", "a", "b")
	c.Await("the restart is reported", func() bool {
		for _, x := range m.ReadyTasks() {
			if x.Metadata.Name == crashed.Metadata.Name {
				return x.Status.Restarts == crashed.Status.Restarts+1
			}
		}
		return false
	})
	after := m.AwaitTasks(3, "m", "a", "b")
	c.CheckUntouched("manager killed and back", append(harness.TasksOn(before, "m"), harness.TasksOn(before, "b")...), after)
	if len(harness.TasksOn(after, "a")) != len(harness.TasksOn(before, "a")) {
		c.T.Error(fmt.Sprint("tasks of a were replaced: ", after))
	}
}

// testIdleWritesNothing checks that heartbeats are not written. Earlier work may still be, for a while.
func testIdleWritesNothing(c *harness.Cluster, m *harness.Node) {
	last, since := m.Revision(), time.Now()
	c.Await("nothing is written during some heartbeats", func() bool {
		if now := m.Revision(); now != last {
			last, since = now, time.Now()
		}
		return time.Since(since) > 3*v1.DefaultHeartbeat
	})
	for _, x := range c.Nodes {
		data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", x.Cmd.Process.Pid))
		_, rss, _ := strings.Cut(string(data), "VmRSS:")
		rss, _, _ = strings.Cut(rss, "\n")
		c.T.Logf("%s holds %s", x.Name, strings.TrimSpace(rss))
	}
}

// testWorkerStopped stops and starts a worker, which continues and reports its state on its own socket.
func testWorkerStopped(c *harness.Cluster, m, a *harness.Node) {
	before := m.ReadyTasks()
	a.Warren("stop").Must()
	if said := m.Try("top", "nodes", "--interval", "10ms").Must().Stderr; strings.Count(said, "\n") != 1 {
		c.T.Errorf("top should name the stopped worker once:\n%s", said)
	}
	a.Start("run")
	a.AwaitCtl("logs", harness.TasksOn(before, "a")[0].Metadata.Name)
	c.CheckUntouched("worker stopped and back", before, m.AwaitTasks(3, "m", "a", "b"))
	if out := a.Ctl("version"); !strings.Contains(out, "on node a") {
		c.T.Errorf("version at a worker: %s", out)
	}
	bundle := filepath.Join(c.T.TempDir(), "bundle.tar.gz")
	a.Ctl("debug", "bundle", "-o", bundle)
	c.Await("the worker says that it is ready", func() bool { return strings.Contains(a.Ctl("why", "node/a"), "node/a is ready") })
}

// testWorkerRebooted checks that a worker restarts its tasks after a power cut, under the same names if it is back soon.
func testWorkerRebooted(c *harness.Cluster, m, a *harness.Node) {
	before := m.ReadyTasks()
	a.CutPower()
	a.Start("run")
	own := harness.TasksOn(before, "a")
	c.Await("the tasks of the worker run again", func() bool {
		now := harness.TasksOn(m.ReadyTasks(), "a")
		return len(now) == len(own) && now[0].Metadata.Name == own[0].Metadata.Name && now[0].Status.PID != own[0].Status.PID
	})
	after := m.AwaitTasks(3, "m", "a", "b")
	c.CheckUntouched("worker rebooted", append(harness.TasksOn(before, "m"), harness.TasksOn(before, "b")...), after)
}

// TestAdvertise checks the address that a manager announces when it listens on all addresses.
func TestAdvertise(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.Start("run", "--node-name", "m", "--listen", "0.0.0.0:7070", "--advertise", m.APIAddress())
	m.AwaitNodes(v1.NodeReady, "m")
	r := m.Try("token", "create", "--role", "worker", "--ttl", "5m")
	if !r.OK() || !strings.Contains(r.Stderr, "warren join "+m.APIAddress()+" --token") {
		t.Errorf("%v", r)
	}
	if r := m.Try("--server", m.APIAddress(), "--keys", filepath.Join(m.DataDir, "keys"), "get", "nodes"); !r.OK() {
		t.Errorf("by the address that it advertises: %s", r.Stderr)
	}
	testLateListenAddress(m)
}

// testLateListenAddress assigns the address of --listen only after warren has started. Until then warren does everything but listen.
func testLateListenAddress(m *harness.Node) {
	t := m.T
	m.KillWarren()
	harness.Must(t, m.RemoveAddress())
	m.StartCluster()
	if out, err := m.Command(t.Context(), "ip", "address", "add", m.Address.String(), "dev", "eth0").CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	m.AwaitCtl("--server", m.APIAddress(), "--keys", filepath.Join(m.DataDir, "keys"), "get", "nodes")
}
