//go:build e2e

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestFiveManagers loses two of five managers at once. One with damaged, missing or old files fetches the store from the others. After the
// loss of four, the fifth continues alone with what it has, and the others follow it when they return.
func TestFiveManagers(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	var all []*harness.Node
	for _, name := range []string{"m1", "m2", "m3", "m4", "m5"} {
		all = append(all, c.Add(name))
	}
	m1 := all[0]
	m1.StartCluster()
	for _, m := range all[1:] {
		m.JoinAs("manager", m1)
	}
	leader := m1.AwaitQuorum(all...)
	m1.ImportImage(m1)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "m4", "m5")
	m1.Ctl("node", "cordon", "m2", "m3", "m4", "m5")
	m1.Apply(strings.Replace(web, "replicas: 3", "replicas: 1, nodeLoss: {action: Keep}", 1))
	task := m1.AwaitTasks(1, "m1")

	rest := without(all, leader)
	lost := []*harness.Node{leader, rest[3]}
	for _, x := range lost {
		x.KillWarren()
	}
	rest[0].AwaitCtl("label", "service/web", "--overwrite", "lost=two")
	damage(t, lost[0])
	if err := os.RemoveAll(etcdDir(lost[1])); err != nil {
		t.Fatal(err)
	}
	for _, m := range lost {
		m.Start("run")
	}
	rest[1].AwaitQuorum(all...)
	if out := lost[0].Ctl("get", "service/web", "-o", "jsonpath={.metadata.labels.lost}"); !strings.Contains(out, "two") {
		t.Errorf("a manager that was damaged says %q", out)
	}
	c.CheckUntouched("two of five lost", task, rest[0].AwaitTasks(1, "m1"))
	testOldDisk(c, rest[0], lost[1])
	rest[1].AwaitQuorum(all...)
	alonefrom(c, all[2], without(all, all[2]), task)
}

func etcdDir(m *harness.Node) string { return filepath.Join(m.DataDir, "etcd") }

// testOldDisk starts a manager with an older copy of its disk while the leader continues.
func testOldDisk(c *harness.Cluster, at, m *harness.Node) {
	c.T.Helper()
	m.KillWarren()
	old := etcdDir(m) + ".old"
	if err := os.CopyFS(old, os.DirFS(etcdDir(m))); err != nil {
		c.T.Fatal(err)
	}
	m.Start("run")
	c.Await(m.Name+" has a change that it forgets", func() bool {
		err := at.Try("label", "service/web", "--overwrite", "forgotten=yes").Err
		out := m.Try("get", "service/web", "-o", "jsonpath={.metadata.labels.forgotten}").Out
		return err == nil && strings.Contains(out, "yes")
	})
	m.KillWarren()
	if err := errors.Join(os.RemoveAll(etcdDir(m)), os.Rename(old, etcdDir(m))); err != nil {
		c.T.Fatal(err)
	}
	m.Start("run")
	c.Await(m.Name+" has fetched the store anew", func() bool { return m.HasLogged("the store of this manager is damaged; fetching it") })
}

// damage destroys the database of a stopped manager.
func damage(t *testing.T, m *harness.Node) {
	t.Helper()
	db := filepath.Join(m.DataDir, "etcd", "member", "snap", "db")
	info, err := os.Stat(db)
	if err == nil {
		err = os.Truncate(db, info.Size()/2)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// alonefrom recovers one of five managers as a cluster of its own after the others are lost.
func alonefrom(c *harness.Cluster, m *harness.Node, gone []*harness.Node, task []v1.Task) {
	c.T.Helper()
	m.Ctl("label", "service/web", "last=word")
	c.Await("it has heard of the last change", func() bool {
		return strings.Contains(m.Ctl("get", "service/web", "-o", "jsonpath={.metadata.labels.last}"), "word")
	})
	m.KillWarren()
	if r := m.Warren("recover", "--alone"); r.OK() || !strings.Contains(r.Text(), "are running without this one") {
		c.T.Errorf("recover --alone while the others go on: %v", r)
	}
	for _, x := range gone {
		x.KillWarren()
	}
	if r := m.Warren("recover"); r.OK() || !strings.Contains(r.Text(), "warren recover --alone") {
		c.T.Errorf("recover without a word says %s", r.Text())
	}
	if r := m.Warren("recover", "--alone"); !r.OK() || !strings.Contains(r.Text(), "the only manager") {
		c.T.Fatalf("recover --alone: %v", r)
	}
	m.Start("run")
	m.AwaitQuorum(m)
	m.AwaitNodes(v1.NodeReady, m.Name)
	if out := m.Ctl("get", "service/web", "-o", "jsonpath={.metadata.labels.last}"); !strings.Contains(out, "word") {
		c.T.Errorf("the last change before the loss is %q", out)
	}
	testLostManagersReturn(c, m, gone, task)
}

// testLostManagersReturn brings the others back. They were a majority, but now leave their store and join the recovered one. The task,
// which runs on one of them, does not notice.
func testLostManagersReturn(c *harness.Cluster, m *harness.Node, gone []*harness.Node, task []v1.Task) {
	c.T.Helper()
	for _, x := range gone {
		x.Start("run")
	}
	m.AwaitQuorum(append([]*harness.Node{m}, gone...)...)
	m.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "m4", "m5")
	for _, x := range gone {
		if kept, _ := filepath.Glob(filepath.Join(x.DataDir, "etcd.before-*")); len(kept) != 1 {
			c.T.Errorf("%s has kept of its store: %v", x.Name, kept)
		}
		if out := x.Ctl("get", "service/web", "-o", "jsonpath={.metadata.labels.last}"); !strings.Contains(out, "word") {
			c.T.Errorf("%s says that the last change before the loss is %q", x.Name, out)
		}
	}
	c.CheckUntouched("all are back", task, harness.TasksOn(m.AwaitTasks(1, "m1"), "m1"))
}
