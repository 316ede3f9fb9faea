//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// TestManagers runs three managers and a worker. The leader is killed, all managers are, two are cut off, and one is
// demoted, promoted and removed. Tasks never notice.
func TestManagers(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3 := c.Add("m1"), c.Add("m2"), c.Add("m3")
	m1.Start("run", "--node-name", "m1", "--listen", "0.0.0.0:7070")
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	m1.AwaitQuorum(m1, m2, m3)
	w1 := c.Add("w1")
	w1.Join(m2)
	m2.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w1")
	for _, m := range c.Nodes {
		m.AwaitCtl("image", "import", artifacts.HelloTar)
	}
	m2.Apply(strings.Replace(web, "replicas: 3", "replicas: 4", 1))
	tasks := m3.AwaitTasks(4, "m1", "m2", "m3", "w1")
	if out := m3.Ctl("top", "nodes", "--interval", "1ms"); strings.Count(out, "\n") != 5 {
		t.Errorf("what four nodes use:\n%s", out)
	}
	if out := m1.Ctl("audit"); strings.Count(out, "service/web") != 1 {
		t.Errorf("what was applied at m2 is not in the audit log that m1 tells:\n%s", out)
	}
	for _, x := range tasks { // every manager reaches every node
		awaitHello(m2, x)
	}
	checkKeyFiles(c, []*harness.Node{m1, m2, m3}, w1)
	bePatient(m1)
	testLeaderKilled(c, tasks, m1, m2, m3)
	testAllKilled(c, tasks, m1, m2, m3)
	testMinority(c, tasks, m1, m2, m3)
	testAddressChanged(c, m1, m2, m3)
	testManagerRemoved(c, testDemoted(c, tasks, m1, m2, m3), m1, m2, m3)
}

func without(all []*harness.Node, not *harness.Node) []*harness.Node {
	return slices.DeleteFunc(slices.Clone(all), func(m *harness.Node) bool { return m == not })
}

// testLeaderKilled checks that the other managers accept the next change, that reads continue, and that no task notices.
func testLeaderKilled(c *harness.Cluster, tasks []v1.Task, all ...*harness.Node) {
	leader := all[0].AwaitQuorum(all...)
	rest := without(all, leader)
	began := time.Now()
	leader.KillWarren()
	if harness.Items[v1.Node](rest[0], "nodes") == nil {
		c.T.Error("another manager does not answer right after the leader's death")
	}
	rest[1].AwaitCtl("label", "service/web", "--overwrite", "when="+time.Now().Format("150405.000000"))
	c.T.Logf("%s led; a change was taken %s after its death, command and all", leader.Name, time.Since(began).Round(time.Millisecond))
	leader.Start("run")
	rest[0].AwaitQuorum(all...)
	rest[0].AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w1")
	c.CheckUntouched("leader killed and back", tasks, rest[1].AwaitTasks(4, "m1", "m2", "m3", "w1"))
}

// testAllKilled kills all managers: tasks run on, a crashed one is restarted, and the managers return in another order.
func testAllKilled(c *harness.Cluster, tasks []v1.Task, all ...*harness.Node) {
	for _, x := range all {
		x.KillWarren()
	}
	crashed := harness.TasksOn(tasks, "w1")[0]
	w1 := c.Named("w1")
	w1.KillTask(crashed)
	c.Await("a crashed task runs again without managers", func() bool {
		ps, _ := w1.Processes()
		return slices.ContainsFunc(ps, func(p testbed.Process) bool {
			return p.Kind == testbed.Task && p.Task != "" && p.PID != crashed.Status.PID
		})
	})
	for _, m := range slices.Backward(all) {
		m.Start("run")
	}
	all[1].AwaitQuorum(all...)
	all[1].AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w1")
	c.Await("the restart is reported", func() bool {
		return slices.ContainsFunc(harness.TasksOn(all[1].ReadyTasks(), "w1"), func(t v1.Task) bool { return t.Status.Restarts == crashed.Status.Restarts+1 })
	})
	left := slices.DeleteFunc(slices.Clone(tasks), func(t v1.Task) bool { return t.Spec.Node == "w1" })
	after := all[2].AwaitTasks(4, "m1", "m2", "m3", "w1")
	c.CheckUntouched("all managers killed and back", left, after)
	if now := harness.TasksOn(after, "w1"); len(now) != 1 || now[0].Metadata.Name != crashed.Metadata.Name {
		c.T.Errorf("the crashed task became %v", now)
	}
}

// testMinority checks that a manager without the others refuses changes at once, and still answers reads.
func testMinority(c *harness.Cluster, _ []v1.Task, all ...*harness.Node) {
	tasks := all[0].ReadyTasks()
	alone := all[0].AwaitQuorum(all...)
	rest := without(all, alone)
	for _, m := range rest {
		if err := m.Cut(); err != nil {
			c.T.Fatal(err)
		}
	}
	c.Await("the minority refuses changes", func() bool {
		r := alone.Try("label", "service/web", "alone=yes")
		return !r.OK() && strings.Contains(r.Stderr, "no quorum: 1 of 3 managers reachable")
	})
	began := time.Now()
	r := alone.Try("get", "tasks")
	if !r.OK() || !strings.Contains(r.Out, "web-1-1") || !strings.Contains(r.Stderr, "warning: "+alone.Name+" is answering from its own copy, as of") {
		c.T.Errorf("a manager alone says %q %q %v", r.Out, r.Stderr, r.Err)
	}
	c.T.Logf("the minority answered in %s", time.Since(began).Round(time.Millisecond))
	checkHealthIsUnknown(c, alone, "service/web", "Available")
	checkHealthIsUnknown(c, alone, "node/"+rest[0].Name, "Ready")
	for _, m := range rest {
		if err := m.Heal(); err != nil {
			c.T.Fatal(err)
		}
	}
	alone.AwaitQuorum(all...)
	alone.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w1")
	c.CheckUntouched("managers cut and healed", tasks, alone.AwaitTasks(4, "m1", "m2", "m3", "w1"))
}

// testAddressChanged restarts the leader with another address, and then at once the next leader, which may not know of that. Workers find
// them without help.
func testAddressChanged(c *harness.Cluster, all ...*harness.Node) {
	tasks := all[0].ReadyTasks()
	for range 2 {
		leader := all[0].AwaitQuorum(all...)
		leader.KillWarren()
		if err := leader.ChangeAddress(); err != nil {
			c.T.Fatal(err)
		}
		leader.Start("run")
		leader.AwaitQuorum(all...)
	}
	var want []string
	for _, m := range all {
		want = append(want, m.APIAddress())
	}
	c.Await("all know the new addresses", func() bool {
		var have []string
		for _, s := range all[1].Managers() {
			have = append(have, s.Address)
		}
		return slices.Equal(have, want)
	})
	for _, w := range c.Nodes[len(all):] { // the next manager to go may be the only one that they know
		c.Await(w.Name+" has heard the new addresses", func() bool {
			data, _ := os.ReadFile(filepath.Join(w.DataDir, "node.json"))
			return !slices.ContainsFunc(want, func(m string) bool { return !strings.Contains(string(data), m) })
		})
	}
	all[0].AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w1")
	c.CheckUntouched("managers moved", tasks, all[0].AwaitTasks(4, "m1", "m2", "m3", "w1"))
}

// testDemoted turns a manager into a worker and back. It does so by itself, and its tasks run on.
func testDemoted(c *harness.Cluster, _ []v1.Task, all ...*harness.Node) *harness.Node {
	tasks := all[0].ReadyTasks()
	leader := all[0].AwaitQuorum(all...)
	rest := without(all, leader)
	r := rest[0].Try("node", "demote", leader.Name)
	if !r.OK() || !strings.Contains(r.Stderr, "2 managers tolerate no more failures than 1") {
		c.T.Errorf("demote: %v", r)
	}
	rest[0].AwaitQuorum(rest...)
	c.Await("it is a worker", func() bool {
		for _, n := range harness.Items[v1.Node](rest[0], "nodes") {
			if n.Metadata.Name == leader.Name {
				return n.Status.Role == v1.RoleWorker && n.Status.State == v1.NodeReady
			}
		}
		return false
	})
	if r := leader.Try("label", "service/web", "x=y"); r.OK() || !strings.Contains(r.Stderr, "is a worker") {
		c.T.Errorf("a demoted manager: %v", r)
	}
	checkKeyFiles(c, rest, leader)
	rest[0].Ctl("node", "promote", leader.Name)
	rest[0].AwaitQuorum(all...)
	rest[0].AwaitNodes(v1.NodeReady, "m1", "m2", "m3")
	c.CheckUntouched("manager demoted and promoted", tasks, leader.AwaitTasks(4, "m1", "m2", "m3", "w1"))
	return leader
}

// testManagerRemoved removes a lost manager. The others form a new majority and refuse to shrink further.
func testManagerRemoved(c *harness.Cluster, gone *harness.Node, all ...*harness.Node) {
	all = without(all, gone)
	setLiveness(all[0], "3s", "6s", "12s")
	gone.KillWarren()
	all[0].AwaitNodes(v1.NodeDown, gone.Name)
	if r := all[0].Try("node", "demote", all[1].Name); r.OK() || !strings.Contains(r.Stderr, "too few managers would be left") {
		c.T.Errorf("demoting one of two that are left: %v", r)
	}
	all[0].Ctl("node", "rm", gone.Name)
	all[0].AwaitQuorum(all...)
	all[0].AwaitTasks(4, all[0].Name, all[1].Name, "w1")

	// It returns all the same: it belongs to no cluster any more, and stops what it ran.
	gone.Start("run")
	c.Await("a removed manager stops what it ran", func() bool {
		ps, err := gone.Processes()
		return err == nil && !slices.ContainsFunc(ps, func(p testbed.Process) bool { return p.Kind == testbed.Task })
	})
	all[0].AwaitQuorum(all...)
}
