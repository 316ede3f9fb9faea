//go:build e2e

package cluster

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/client"
)

// copyDisk copies the disk of another machine, whose warren does not run.
func (m *machine) copyDisk(other *machine) {
	m.T.Helper()
	if out, err := exec.Command("cp", "-a", "--one-file-system", other.DataDir+"/.", m.DataDir).CombinedOutput(); err != nil {
		m.T.Fatalf("copy the disk of %s: %v %s", other.Name, err, out)
	}
}

// TestClonedWorker starts a copy of a worker's disk on another machine: only one of the two runs, everybody reports it, and the worker
// stays reachable.
func TestClonedWorker(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, a, b := c.machine("m"), c.machine("a"), c.machine("b")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	c.testImages(m, a)
	m.bePatient()
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 4", 1))
	before := m.awaitTasks(4, "m", "a")
	if err := a.Kill(testbed.Warren); err != nil {
		t.Fatal(err)
	}
	b.copyDisk(a)
	a.Start("run")
	m.AwaitNodes(v1.NodeReady, "a")
	c.Await("the worker can be asked", func() bool { return a.hasLogsOf(m, before) })
	b.Start("run")
	c.Await("the managers see two machines", func() bool { return strings.Contains(m.Ctl("get", "nodes"), "Ready,Duplicated") })
	c.Await("the copy runs nothing", func() bool { return b.hasLogged("this one is rejected") && b.countTasks() == 0 })
	for _, say := range [][]string{{"why", "node/a"}, {"events"}} {
		if out := m.Ctl(say...); !strings.Contains(out, a.Address.Addr().String()+" is accepted") || !strings.Contains(out, b.Address.Addr().String()+" is rejected") {
			t.Errorf("warrenctl %s: %s", strings.Join(say, " "), out)
		}
	}
	c.Await("the worker can be asked beside its copy", func() bool { return a.hasLogsOf(m, before) })
	c.checkUntouched("there was a copy of a", before, m.awaitTasks(4, "m", "a"))
	if err := b.Reboot(); err != nil {
		t.Fatal(err)
	}
	c.Await("there is one machine again", func() bool { return !strings.Contains(m.Ctl("get", "nodes"), "Duplicated") })
	c.Await("the worker can be asked when its copy has gone", func() bool { return a.hasLogsOf(m, before) })
	c.checkUntouched("the copy of a has gone", before, m.awaitTasks(4, "m", "a"))
}

// hasLogsOf reports whether a manager gets the logs of all tasks of a worker.
func (a *machine) hasLogsOf(m *machine, tasks []v1.Task) bool {
	for _, t := range tasksOn(tasks, a.Name) {
		if _, _, err := m.Try("logs", t.Metadata.Name); err != nil {
			return false
		}
	}
	return true
}

// TestClonedManager starts a copy of a manager's disk on another machine: one of the two is the manager, and the other can be stopped.
func TestClonedManager(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m1, m2, m3 := c.machine("m1"), c.machine("m2"), c.machine("m3")
	m1.StartManager()
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAsManager(m1)
	m3.JoinAsManager(m1)
	c.awaitQuorum(m1, m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m2", "m3")
	for _, x := range c.machines {
		x.ImportImage(m1)
	}
	m1.bePatient()
	m1.Apply(web)
	before := m1.awaitTasks(3, "m1", "m2", "m3")
	c.killWarren(m3)
	x := c.machine("x")
	x.copyDisk(m3)
	m3.Start("run")
	c.awaitQuorum(m1, m1, m2, m3)
	x.Start("run")
	c.Await("the copy hears that there is another one", func() bool { return x.hasLogged("another machine claims to be this manager") })
	if out, err := x.Warren("stop").CombinedOutput(); err != nil {
		t.Fatalf("stop the copy: %v %s", err, out)
	}
	c.Await("the copy has ended", func() bool { return x.countProcesses(testbed.Warren) == 0 })
	if x.countTasks() != 0 || m3.countTasks() != 1 {
		t.Errorf("the copy runs %d tasks, the manager %d", x.countTasks(), m3.countTasks())
	}
	c.awaitQuorum(m1, m1, m2, m3)
	c.checkUntouched("there was a copy of m3", before, m1.awaitTasks(3, "m1", "m2", "m3"))

	// The copy comes first and takes the place; the original yields.
	c.killWarren(m3)
	x.Start("run")
	c.Await("the copy is the manager", func() bool {
		return slices.ContainsFunc(m1.managers(), func(s client.MemberStatus) bool { return s.Name == "m3" && s.Reachable && s.Address == x.APIAddress() })
	})
	m3.Start("run")
	c.Await("the other one yields", func() bool { return m3.hasLogged("another machine claims to be this manager") && m3.countTasks() == 0 })
	m1.awaitTasks(3, "m1", "m2", "m3")
	if out, err := m3.Warren("stop").CombinedOutput(); err != nil {
		t.Fatalf("stop the other one: %v %s", err, out)
	}
	c.Await("the other one has ended", func() bool { return m3.countProcesses(testbed.Warren) == 0 })
}

// countProcesses returns the number of processes of a kind on the machine.
func (m *machine) countProcesses(kind testbed.Kind) (count int) {
	m.T.Helper()
	all, err := m.Processes()
	if err != nil {
		m.T.Fatal(err)
	}
	for _, p := range all {
		if p.Kind == kind {
			count++
		}
	}
	return count
}
