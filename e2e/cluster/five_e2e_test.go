//go:build e2e

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// TestFiveManagers loses two of five managers at once. One with damaged, missing or old files fetches the store from the others. After the
// loss of four, the fifth continues alone with what it has, and the others follow it when they return.
func TestFiveManagers(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	var all []*machine
	for _, name := range []string{"m1", "m2", "m3", "m4", "m5"} {
		all = append(all, c.machine(name))
	}
	m1 := all[0]
	m1.StartManager()
	m1.AwaitNodes(v1.NodeReady, "m1")
	for _, m := range all[1:] {
		m.JoinAsManager(m1)
	}
	leader := c.awaitQuorum(m1, all...)
	m1.ImportImage(m1)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "m4", "m5")
	m1.Ctl("node", "cordon", "m2", "m3", "m4", "m5")
	m1.Apply(strings.Replace(web, "replicas: 3", "replicas: 1, nodeLoss: {action: Keep}", 1))
	task := m1.awaitTasks(1, "m1")

	rest := without(all, leader)
	lost := []*machine{leader, rest[3]}
	c.killWarren(lost...)
	c.Await("three of five take a change", func() bool {
		_, _, err := rest[0].Try("label", "service/web", "--overwrite", "lost=two")
		return err == nil
	})
	damage(t, lost[0])
	if err := os.RemoveAll(lost[1].etcdDir()); err != nil {
		t.Fatal(err)
	}
	for _, m := range lost {
		m.Start("run")
	}
	c.awaitQuorum(rest[1], all...)
	if out := lost[0].Ctl("get", "service/web", "-o", "jsonpath={.metadata.labels.lost}"); !strings.Contains(out, "two") {
		t.Errorf("a manager that was damaged says %q", out)
	}
	c.checkUntouched("two of five lost", task, rest[0].awaitTasks(1, "m1"))
	c.testOldDisk(rest[0], lost[1])
	c.awaitQuorum(rest[1], all...)
	c.alonefrom(all[2], without(all, all[2]), task)
}

func (m *machine) etcdDir() string { return filepath.Join(m.DataDir, "etcd") }

// testOldDisk starts a manager with an older copy of its disk while the leader continues.
func (c *cluster) testOldDisk(at, m *machine) {
	c.T.Helper()
	c.killWarren(m)
	old := m.etcdDir() + ".old"
	if err := os.CopyFS(old, os.DirFS(m.etcdDir())); err != nil {
		c.T.Fatal(err)
	}
	m.Start("run")
	c.Await(m.Name+" has a change that it forgets", func() bool {
		_, _, err := at.Try("label", "service/web", "--overwrite", "forgotten=yes")
		out, _, _ := m.Try("get", "service/web", "-o", "jsonpath={.metadata.labels.forgotten}")
		return err == nil && strings.Contains(out, "yes")
	})
	c.killWarren(m)
	if err := errors.Join(os.RemoveAll(m.etcdDir()), os.Rename(old, m.etcdDir())); err != nil {
		c.T.Fatal(err)
	}
	m.Start("run")
	c.Await(m.Name+" has fetched the store anew", func() bool { return m.hasLogged("the store of this manager is damaged; fetching it") })
}

// damage destroys the database of a stopped manager.
func damage(t *testing.T, m *machine) {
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
func (c *cluster) alonefrom(m *machine, gone []*machine, task []v1.Task) {
	c.T.Helper()
	m.Ctl("label", "service/web", "last=word")
	c.Await("it has heard of the last change", func() bool {
		return strings.Contains(m.Ctl("get", "service/web", "-o", "jsonpath={.metadata.labels.last}"), "word")
	})
	c.killWarren(m)
	if out, err := m.Warren("recover", "--alone").CombinedOutput(); err == nil || !strings.Contains(string(out), "are running without this one") {
		c.T.Errorf("recover --alone while the others go on: %v %s", err, out)
	}
	c.killWarren(gone...)
	if out, err := m.Warren("recover").CombinedOutput(); err == nil || !strings.Contains(string(out), "warren recover --alone") {
		c.T.Errorf("recover without a word says %s", out)
	}
	if out, err := m.Warren("recover", "--alone").CombinedOutput(); err != nil || !strings.Contains(string(out), "the only manager") {
		c.T.Fatalf("recover --alone: %v %s", err, out)
	}
	m.Start("run")
	c.awaitQuorum(m, m)
	m.AwaitNodes(v1.NodeReady, m.Name)
	if out := m.Ctl("get", "service/web", "-o", "jsonpath={.metadata.labels.last}"); !strings.Contains(out, "word") {
		c.T.Errorf("the last change before the loss is %q", out)
	}
	c.testLostManagersReturn(m, gone, task)
}

// testLostManagersReturn brings the others back. They were a majority, but now leave their store and join the recovered one. The task,
// which runs on one of them, does not notice.
func (c *cluster) testLostManagersReturn(m *machine, gone []*machine, task []v1.Task) {
	c.T.Helper()
	for _, x := range gone {
		x.Start("run")
	}
	c.awaitQuorum(m, append([]*machine{m}, gone...)...)
	m.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "m4", "m5")
	for _, x := range gone {
		if kept, _ := filepath.Glob(filepath.Join(x.DataDir, "etcd.before-*")); len(kept) != 1 {
			c.T.Errorf("%s has kept of its store: %v", x.Name, kept)
		}
		if out := x.Ctl("get", "service/web", "-o", "jsonpath={.metadata.labels.last}"); !strings.Contains(out, "word") {
			c.T.Errorf("%s says that the last change before the loss is %q", x.Name, out)
		}
	}
	c.checkUntouched("all are back", task, tasksOn(m.awaitTasks(1, "m1"), "m1"))
}
