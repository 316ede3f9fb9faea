//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/store/cachestore"
)

// TestAlone checks what a worker does without any manager, and what happens when they return.
func TestAlone(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 2", 1))
	before := m.AwaitTasks(2, "m", "a")
	c.Await("the worker has it on its disk", func() bool {
		return strings.Contains(string(cacheFile(a)), `"Task/`+harness.TasksOn(before, "a")[0].Metadata.Name+`"`)
	})
	m.KillWarren()
	testTaskCrash(c, a, 1)
	c.Await("the worker says how old its answers are", func() bool {
		r := a.Try("get", "tasks")
		return r.OK() && strings.Contains(r.Out, harness.TasksOn(before, "a")[0].Metadata.Name) && strings.Contains(r.Stderr, "warning: a is answering from its own copy, as of ")
	})
	checkHealthIsUnknown(c, a, "task/"+onlyTask(a).Metadata.Name, "Ready")
	testRestart(c, a)
	testTaskCrash(c, a, 2)
	testReboot(c, a, harness.TasksOn(before, "a")[0])
	testManagerReturns(c, m, a, before)
	testReplacedTask(c, m, a)
}

// checkHealthIsUnknown checks that a node that is cut off does not vouch for a condition that is true in its copy.
func checkHealthIsUnknown(c *harness.Cluster, m *harness.Node, ref, condition string) {
	c.T.Helper()
	r := m.Try("why", ref)
	if !r.OK() || !strings.HasPrefix(r.Out, ref+" is in an unknown state") || !strings.Contains(r.Stderr, "its own copy") {
		c.T.Errorf("why %s = %q, %q, %v; want an unknown state and a warning", ref, r.Out, r.Stderr, r.Err)
	}
	if r := m.Try("wait", ref, "--for", "condition="+condition, "--timeout", "1s"); r.OK() {
		c.T.Errorf("wait %s = %q, want a timeout", ref, r.Out)
	}
}

func cacheFile(m *harness.Node) []byte {
	data, _ := os.ReadFile(filepath.Join(m.DataDir, "journal", cachestore.Name))
	return data
}

// onlyTask returns the worker's only task, as the worker knows it.
func onlyTask(m *harness.Node) v1.Task {
	if tasks := harness.Items[v1.Task](m, "tasks"); len(tasks) == 1 {
		return tasks[0]
	}
	return v1.Task{}
}

// testTaskCrash checks that a crashed task is restarted, and that the worker's own API shows it.
func testTaskCrash(c *harness.Cluster, a *harness.Node, restarts int) {
	var crashed v1.Task
	c.Await("the task runs", func() bool { crashed = onlyTask(a); return crashed.Status.Ready })
	a.KillTask(crashed)
	c.Await("the crashed task runs again without a manager", func() bool {
		now := onlyTask(a)
		return now.Status.Ready && now.Status.Restarts == restarts && now.Status.PID != crashed.Status.PID
	})
}

// testRestart kills and starts warren, which its tasks do not notice.
func testRestart(c *harness.Cluster, a *harness.Node) {
	before := onlyTask(a)
	a.KillWarren()
	a.Start("run")
	c.Await("the worker takes its task over, as it is", func() bool {
		err := a.Try("logs", before.Metadata.Name).Err
		now := onlyTask(a)
		return err == nil && now.Status.Ready && now.Status.PID == before.Status.PID && now.Status.Restarts == before.Status.Restarts
	})
}

// testReboot checks that a machine restarts its tasks after a power cut without a manager, with their former addresses.
func testReboot(c *harness.Cluster, a *harness.Node, first v1.Task) {
	before := onlyTask(a)
	a.CutPower()
	began := time.Now()
	a.Start("run")
	c.Await("the task of the worker runs again without a manager", func() bool {
		now := onlyTask(a)
		isNew := !now.Status.StartedAt.Before(began.Truncate(time.Second)) // its saved copy may have an earlier attempt
		return isNew && now.Status.Ready && now.Status.PID != before.Status.PID
	})
	c.T.Logf("a task ran %s after the reboot without a manager", time.Since(began).Round(time.Millisecond))
	now := onlyTask(a)
	if now.Metadata.Name != first.Metadata.Name || now.Status.Address != first.Status.Address || now.Status.Address == "" {
		c.T.Errorf("%s had %s, after the reboot %s has %q", first.Metadata.Name, first.Status.Address, now.Metadata.Name, now.Status.Address)
	}
}

// testManagerReturns checks that the manager learns what happened, and that nothing is touched.
func testManagerReturns(c *harness.Cluster, m, a *harness.Node, before []v1.Task) {
	alone := onlyTask(a)
	m.Start("run") // it has known where to listen since somebody joined
	m.AwaitNodes(v1.NodeReady, "m", "a")
	c.Await("what was done alone is reported", func() bool {
		now := harness.TasksOn(m.ReadyTasks(), "a")
		return len(now) == 1 && now[0].Status.PID == alone.Status.PID && now[0].Status.Restarts == alone.Status.Restarts
	})
	c.CheckUntouched("manager away and back", append(harness.TasksOn(before, "m"), alone), m.AwaitTasks(2, "m", "a"))
	size, heard := 0, time.Now()
	c.Await("nothing more is written while only heartbeats come", func() bool {
		if now := len(cacheFile(a)); now != size {
			size, heard = now, time.Now()
		}
		return time.Since(heard) > 2*v1.DefaultHeartbeat
	})
	c.CheckUntouched("manager back for a while", append(harness.TasksOn(before, "m"), alone), m.AwaitTasks(2, "m", "a"))
}

// testReplacedTask checks that a worker, which restarts its task without knowing that it was replaced elsewhere, stops it when it learns
// that. The replacement runs on.
func testReplacedTask(c *harness.Cluster, m, a *harness.Node) {
	if err := a.Kill(); err != nil {
		c.T.Fatal(err)
	}
	m.AwaitNodes(v1.NodeDown, "a")
	elsewhere := []v1.Task{}
	c.Await("both tasks run on the manager", func() bool { elsewhere = harness.TasksOn(m.ReadyTasks(), "m"); return len(elsewhere) == 2 })
	m.KillWarren()
	a.CutPower()
	a.Start("run")
	c.Await("the worker runs its task, since nobody tells it otherwise", func() bool { return onlyTask(a).Status.Ready })
	m.Start("run", "--listen", m.APIAddress())
	m.AwaitNodes(v1.NodeReady, "m", "a")
	c.Await("the surplus task is stopped", func() bool {
		ps, err := a.Processes()
		for _, p := range ps {
			if p.Kind == testbed.Task {
				return false
			}
		}
		return err == nil && len(harness.Items[v1.Task](a, "tasks")) == 0
	})
	c.CheckUntouched("replaced and back", elsewhere, m.AwaitTasks(2, "m"))
}
