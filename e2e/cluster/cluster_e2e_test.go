//go:build e2e

package cluster

import (
	"errors"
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
	c := newCluster(t)
	m, a, b := c.machine("m"), c.machine("a"), c.machine("b")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	began := time.Now()
	a.Join(m)
	b.Join(m)
	m.AwaitNodes(v1.NodeReady, "a", "b")
	t.Logf("two workers were ready %s after their first command", time.Since(began).Round(time.Millisecond))
	c.testImages(m, a, b)
	m.bePatient()
	m.Apply(web)
	tasks := m.awaitTasks(3, "m", "a", "b")
	for _, n := range []string{"m", "a", "b"} {
		if len(tasksOn(tasks, n)) != 1 {
			t.Errorf("3 tasks on 3 nodes, %d on %s", len(tasksOn(tasks, n)), n)
		}
	}
	c.testExecAcrossNodes(m, tasks)
	c.testUsage(m, tasks)
	c.testWorkerAPI(m, a, tasks)
	c.testWarrenKilled(m, a)
	c.testWorkerCutOff(m, b)
	c.testNoManager(m, a)
	c.testIdleWritesNothing(m)
	c.testWorkerStopped(m, a)
	c.testWorkerRebooted(m, a)
}

// TestNodesGo checks that tasks leave a drained worker, each after its successor serves, and follow a label that they require. A removed
// worker stays removed until it joins again, which it may do under its old name.
func TestNodesGo(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, a := c.machine("m"), c.machine("a")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	c.testImages(m, a)
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 2", 1))
	before := m.awaitTasks(2, "m", "a")
	m.Ctl("node", "drain", "a", "--timeout", "1m")
	after := m.awaitTasks(2, "m")
	c.checkUntouched("a is drained", tasksOn(before, "m"), after)
	old, next := tasksOn(before, "a")[0], ""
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
	m.awaitTasks(2, "a")
	m.Ctl("label", "node/m", "zone=roof")
	m.Ctl("label", "node/a", "zone-")
	after = m.awaitTasks(2, "m")
	m.Ctl("node", "rm", "a", "--force")
	c.Await("the removed worker hears that it is not wanted", func() bool {
		data, _ := os.ReadFile(a.LogFile)
		return strings.Contains(string(data), "to rejoin: run warren reset there")
	})
	if nodes := harness.Items[v1.Node](m, "nodes"); len(nodes) != 1 {
		t.Errorf("%d nodes after one of two was removed", len(nodes))
	}
	if err := a.Kill(testbed.Warren); err != nil {
		t.Fatal(err)
	}
	if out, err := a.Warren("reset", "--yes").CombinedOutput(); err != nil {
		t.Fatalf("reset: %v %s", err, out)
	}
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	c.checkUntouched("a is back", after, m.awaitTasks(2, "m"))
}

var lastColumn = regexp.MustCompile(`(?m)\S+$`)

// imageLines returns a machine's list of images, without their age.
func imageLines(m *machine, args ...string) string {
	m.T.Helper()
	return lastColumn.ReplaceAllString(m.Ctl(append([]string{"image", "list"}, args...)...), "")
}

// testImages imports the image to all machines through the manager.
func (c *cluster) testImages(m, a *machine, more ...*machine) {
	for _, x := range append([]*machine{m, a}, more...) {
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
	_, errs, err := m.Try("image", "list", "--node", "nowhere")
	if err == nil || !strings.Contains(errs, `node "nowhere": not found`) {
		c.T.Errorf("images of no node: %v %s", err, errs)
	}
	_, errs, err = a.Try("image", "list", "--node", "b")
	if err == nil || !strings.Contains(errs, "node a is a worker") {
		c.T.Errorf("images of another node at a worker: %v %s", err, errs)
	}
}

// testExecAcrossNodes asks the manager for logs, files and processes on other nodes.
func (c *cluster) testExecAcrossNodes(m *machine, tasks []v1.Task) {
	for _, x := range tasks {
		name := x.Metadata.Name
		m.awaitHello(x)
		file := filepath.Join(c.T.TempDir(), "passwd")
		m.Ctl("cp", name+":/etc/passwd", file)
		if data, err := os.ReadFile(file); err != nil || !strings.Contains(string(data), "app") {
			c.T.Errorf("cp of %s: %q %v", name, data, err)
		}
		c.Await("a connection to "+name, func() bool { return strings.Contains(m.visit(name), name) })
		if out := m.Ctl("exec", name, "--", "/hello", "-lines", "2", "-exit", "0"); strings.Count(out, "\n") != 2 {
			c.T.Errorf("exec in %s: %q", name, out)
		}
	}
}

// testUsage reads the usage of all nodes at the manager.
func (c *cluster) testUsage(m *machine, tasks []v1.Task) {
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
func (c *cluster) testWorkerAPI(m, a *machine, tasks []v1.Task) {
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
	_, errs, err := a.Try("scale", "service/web", "--replicas", "1")
	if err == nil || !strings.Contains(errs, "node a is a worker") || !strings.Contains(errs, "--server "+m.APIAddress()) {
		c.T.Errorf("scaling at a worker: %v %s", err, errs)
	}
}

// testWarrenKilled kills warren on a worker, which returns once in time and once after its tasks were replaced.
func (c *cluster) testWarrenKilled(m, a *machine) {
	before := m.readyTasks()
	if err := a.Kill(testbed.Warren); err != nil {
		c.T.Fatal(err)
	}
	a.Start("run")
	c.Await("the worker takes its task over", func() bool {
		out, _, err := a.Try("logs", tasksOn(before, "a")[0].Metadata.Name)
		return err == nil && strings.Contains(out, "hello")
	})
	m.AwaitNodes(v1.NodeReady, "a")
	c.checkUntouched("worker killed and back", before, m.awaitTasks(3, "m", "a", "b"))
}

// testWorkerCutOff checks that the tasks of a silent worker are started elsewhere, and that only the surplus is stopped when it is back.
func (c *cluster) testWorkerCutOff(m, b *machine) {
	m.setLiveness("3s", "6s", "12s")
	moved := tasksOn(m.awaitTasks(3, "m", "a", "b"), "b")[0]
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
		elsewhere = slices.DeleteFunc(m.readyTasks(), func(t v1.Task) bool { return t.Spec.Node == "b" })
		return len(elsewhere) == 3
	})
	c.T.Logf("down %s after the cut, task runs elsewhere %s after it", down.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
	_, errs, err := m.Try("logs", moved.Metadata.Name)
	if err == nil || !strings.Contains(errs, "b") {
		c.T.Errorf("logs of a task on a cut node: %v %s", err, errs)
	}
	began = time.Now()
	if err := b.Heal(); err != nil {
		c.T.Fatal(err)
	}
	m.AwaitNodes(v1.NodeReady, "b")
	c.T.Logf("ready %s after the cut was healed", time.Since(began).Round(time.Millisecond))
	after := m.awaitTasks(3, "m", "a", "b")
	c.checkUntouched("worker cut and healed", elsewhere, after)
	m.bePatient()
}

// testNoManager checks that tasks run on without a manager, and that a crashed one is restarted.
func (c *cluster) testNoManager(m, a *machine) {
	before := m.readyTasks()
	if err := m.Kill(testbed.Warren); err != nil {
		c.T.Fatal(err)
	}
	crashed := tasksOn(before, "a")[0]
	a.killTask(crashed)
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
		for _, x := range m.readyTasks() {
			if x.Metadata.Name == crashed.Metadata.Name {
				return x.Status.Restarts == crashed.Status.Restarts+1
			}
		}
		return false
	})
	after := m.awaitTasks(3, "m", "a", "b")
	c.checkUntouched("manager killed and back", append(tasksOn(before, "m"), tasksOn(before, "b")...), after)
	if len(tasksOn(after, "a")) != len(tasksOn(before, "a")) {
		c.T.Error(fmt.Sprint("tasks of a were replaced: ", after))
	}
}

// testIdleWritesNothing checks that heartbeats are not written. Earlier work may still be, for a while.
func (c *cluster) testIdleWritesNothing(m *machine) {
	last, since := m.revision(), time.Now()
	c.Await("nothing is written during some heartbeats", func() bool {
		if now := m.revision(); now != last {
			last, since = now, time.Now()
		}
		return time.Since(since) > 3*v1.DefaultHeartbeat
	})
	for _, x := range c.machines {
		data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", x.Cmd.Process.Pid))
		_, rss, _ := strings.Cut(string(data), "VmRSS:")
		rss, _, _ = strings.Cut(rss, "\n")
		c.T.Logf("%s holds %s", x.Name, strings.TrimSpace(rss))
	}
}

// testWorkerStopped stops and starts a worker, which continues and reports its state on its own socket.
func (c *cluster) testWorkerStopped(m, a *machine) {
	before := m.readyTasks()
	if out, err := a.Warren("stop").CombinedOutput(); err != nil {
		c.T.Fatalf("stop: %v %s", err, out)
	}
	a.Start("run")
	c.Await("the worker is up again", func() bool {
		_, _, err := a.Try("logs", tasksOn(before, "a")[0].Metadata.Name)
		return err == nil
	})
	c.checkUntouched("worker stopped and back", before, m.awaitTasks(3, "m", "a", "b"))
	if out := a.Ctl("version"); !strings.Contains(out, "on node a") {
		c.T.Errorf("version at a worker: %s", out)
	}
	bundle := filepath.Join(c.T.TempDir(), "bundle.tar.gz")
	a.Ctl("debug", "bundle", "-o", bundle)
	c.Await("the worker says that it is ready", func() bool { return strings.Contains(a.Ctl("why", "node/a"), "node/a is ready") })
}

// testWorkerRebooted checks that a worker restarts its tasks after a power cut, under the same names if it is back soon.
func (c *cluster) testWorkerRebooted(m, a *machine) {
	before := m.readyTasks()
	if err := a.Reboot(); err != nil {
		c.T.Fatal(err)
	}
	a.Start("run")
	own := tasksOn(before, "a")
	c.Await("the tasks of the worker run again", func() bool {
		now := tasksOn(m.readyTasks(), "a")
		return len(now) == len(own) && now[0].Metadata.Name == own[0].Metadata.Name && now[0].Status.PID != own[0].Status.PID
	})
	after := m.awaitTasks(3, "m", "a", "b")
	c.checkUntouched("worker rebooted", append(tasksOn(before, "m"), tasksOn(before, "b")...), after)
}

// TestAdvertise checks the address that a manager announces when it listens on all addresses.
func TestAdvertise(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m := c.machine("m")
	m.Start("run", "--node-name", "m", "--listen", "0.0.0.0:7070", "--advertise", m.APIAddress())
	m.AwaitNodes(v1.NodeReady, "m")
	_, errs, err := m.Try("token", "create", "--role", "worker", "--ttl", "5m")
	if err != nil || !strings.Contains(errs, "warren join "+m.APIAddress()+" --token") {
		t.Errorf("%v %s", err, errs)
	}
	if _, errs, err := m.Try("--server", m.APIAddress(), "--keys", filepath.Join(m.DataDir, "keys"), "get", "nodes"); err != nil {
		t.Errorf("by the address that it advertises: %s", errs)
	}
	m.testLateListenAddress()
}

// testLateListenAddress assigns the address of --listen only after warren has started. Until then warren does everything but listen.
func (m *machine) testLateListenAddress() {
	t := m.T
	if err := errors.Join(m.Kill(testbed.Warren), m.RemoveAddress()); err != nil {
		t.Fatal(err)
	}
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	if out, err := m.Command(t.Context(), "ip", "address", "add", m.Address.String(), "dev", "eth0").CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	m.Await("it listens", func() bool {
		_, _, err := m.Try("--server", m.APIAddress(), "--keys", filepath.Join(m.DataDir, "keys"), "get", "nodes")
		return err == nil
	})
}
