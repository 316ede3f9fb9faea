//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// copyDisk copies the disk of another machine, whose warren does not run.
func copyDisk(m, other *harness.Node) {
	m.T.Helper()
	harness.Local(other.T, "cp", "-a", "--one-file-system", other.DataDir+"/.", m.DataDir).Must()
}

// TestClonedWorker starts a copy of a worker's disk on another machine: only one of the two runs, everybody reports it, and the worker
// stays reachable.
func TestClonedWorker(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	bePatient(m)
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 4", 1))
	before := m.AwaitTasks(4, "m", "a")
	a.KillWarren()
	copyDisk(b, a)
	a.Start("run")
	m.AwaitNodes(v1.NodeReady, "a")
	c.Await("the worker can be asked", func() bool { return hasLogsOf(a, m, before) })
	b.Start("run")
	c.Await("the managers see two machines", func() bool { return strings.Contains(m.Ctl("get", "nodes"), "Ready,Duplicated") })
	c.Await("the copy runs nothing", func() bool { return b.HasLogged("this one is rejected") && countTasks(b) == 0 })
	for _, say := range [][]string{{"why", "node/a"}, {"events"}} {
		if out := m.Ctl(say...); !strings.Contains(out, a.Address.Addr().String()+" is accepted") || !strings.Contains(out, b.Address.Addr().String()+" is rejected") {
			t.Errorf("warrenctl %s: %s", strings.Join(say, " "), out)
		}
	}
	c.Await("the worker can be asked beside its copy", func() bool { return hasLogsOf(a, m, before) })
	c.CheckUntouched("there was a copy of a", before, m.AwaitTasks(4, "m", "a"))
	b.CutPower()
	c.Await("there is one machine again", func() bool { return !strings.Contains(m.Ctl("get", "nodes"), "Duplicated") })
	c.Await("the worker can be asked when its copy has gone", func() bool { return hasLogsOf(a, m, before) })
	c.CheckUntouched("the copy of a has gone", before, m.AwaitTasks(4, "m", "a"))
}

// hasLogsOf reports whether a manager gets the logs of all tasks of a worker.
func hasLogsOf(a, m *harness.Node, tasks []v1.Task) bool {
	for _, t := range harness.TasksOn(tasks, a.Name) {
		if !m.Try("logs", t.Metadata.Name).OK() {
			return false
		}
	}
	return true
}

// TestClonedManager starts a copy of a manager's disk on another machine: one of the two is the manager, and the other can be stopped.
func TestClonedManager(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3 := c.Add("m1"), c.Add("m2"), c.Add("m3")
	m1.StartCluster()
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	m1.AwaitQuorum(m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m2", "m3")
	for _, x := range c.Nodes {
		x.ImportImage(m1)
	}
	bePatient(m1)
	m1.Apply(web)
	before := m1.AwaitTasks(3, "m1", "m2", "m3")
	m3.KillWarren()
	x := c.Add("x")
	copyDisk(x, m3)
	m3.Start("run")
	m1.AwaitQuorum(m1, m2, m3)
	x.Start("run")
	c.Await("the copy hears that there is another one", func() bool { return x.HasLogged("another machine claims to be this manager") })
	x.Warren("stop").Must()
	c.Await("the copy has ended", func() bool { return countProcesses(x, testbed.Warren) == 0 })
	if countTasks(x) != 0 || countTasks(m3) != 1 {
		t.Errorf("the copy runs %d tasks, the manager %d", countTasks(x), countTasks(m3))
	}
	m1.AwaitQuorum(m1, m2, m3)
	c.CheckUntouched("there was a copy of m3", before, m1.AwaitTasks(3, "m1", "m2", "m3"))

	// The copy comes first and takes the place; the original yields.
	m3.KillWarren()
	x.Start("run")
	c.Await("the copy is the manager", func() bool {
		return slices.ContainsFunc(m1.Managers(), func(s rpc.MemberStatus) bool { return s.Name == "m3" && s.Reachable && s.Address == x.APIAddress() })
	})
	m3.Start("run")
	c.Await("the other one yields", func() bool { return m3.HasLogged("another machine claims to be this manager") && countTasks(m3) == 0 })
	m1.AwaitTasks(3, "m1", "m2", "m3")
	m3.Warren("stop").Must()
	c.Await("the other one has ended", func() bool { return countProcesses(m3, testbed.Warren) == 0 })
}

// countProcesses returns the number of processes of a kind on the machine.
func countProcesses(m *harness.Node, kind testbed.Kind) (count int) {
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
