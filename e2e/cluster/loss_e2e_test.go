//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// losing are three services that differ in what happens to their tasks when a node is lost.
const losing = `apiVersion: warren.io/v1
kind: Service
metadata: {name: now}
spec: {image: "warren.io/hello:1", replicas: 3}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: later}
spec: {image: "warren.io/hello:1", replicas: 3, nodeLoss: {after: 3s}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: keep}
spec: {image: "warren.io/hello:1", replicas: 3, nodeLoss: {action: Keep}}
`

// TestLoss loses a worker in three ways, with liveness times of its own, and checks what runs where, then and when the
// worker is back.
func TestLoss(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a, b)
	importFirst(c, m, b)
	m.ImportImage(m)
	a.ImportImage(m)
	b.ImportImage(m)
	setLiveness(m, "500ms", "5s", "7s") // a busy machine must not lose the others
	m.Apply(losing)
	m.AwaitTasks(9, "m", "a", "b")

	lose(c, "is not heard", m, b, b.DropOutgoing, b.Heal)
	lose(c, "stands still", m, b, func() error { return b.Pause(testbed.Warren) }, func() error { return b.Resume() })
	lose(c, "has no power", m, b, b.Reboot, func() error { b.Start("run"); return nil })
	testNodeRemoved(c, m, b)
}

// importFirst imports the image to one node only. Without a registry the first task of a service starts there.
func importFirst(c *harness.Cluster, m, at *harness.Node) {
	c.T.Helper()
	at.ImportImage(m)
	m.Ctl("wait", "node/"+at.Name, "--for", "jsonpath={.status.images[1]}=warren.io/hello:1")
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 1", 1))
	if first := m.AwaitTasks(1, at.Name)[0]; len(v1.TriedNodes(&first)) > 0 {
		c.T.Errorf("%s was tried before %s, which has the image", v1.TriedNodes(&first), at.Name)
	}
	m.Ctl("delete", "service/web", "--wait")
}

// setLiveness changes the liveness times.
func setLiveness(m *harness.Node, heartbeat, suspect, down string) {
	m.T.Helper()
	var spec []string
	for line := range strings.Lines(m.Ctl("get", "cluster", "warren", "-o", "yaml")) {
		key, _, _ := strings.Cut(strings.TrimSpace(line), ":")
		if value := map[string]string{"heartbeat": heartbeat, "suspectAfter": suspect, "downAfter": down}[key]; value != "" {
			line = "  " + key + ": " + value + "\n"
		}
		spec = append(spec, line)
	}
	m.Apply(strings.Join(spec, ""))
}

// bePatient has managers wait so long for a silent node that its restart on a busy machine never counts as a loss.
func bePatient(m *harness.Node) { m.T.Helper(); setLiveness(m, "3s", "6s", "5m") }

// rebalance gives each node one task of each service again; tasks that are kept have never moved.
func rebalance(c *harness.Cluster, m *harness.Node) []v1.Task {
	c.T.Helper()
	kept := harness.TasksOf(m.ReadyTasks(), "keep")
	m.Apply(strings.Replace(losing, "replicas: 3", "replicas: 0", 2))
	c.Await("only what is kept runs", func() bool { return len(harness.Items[v1.Task](m, "tasks")) == 3 })
	m.Apply(losing)
	all := m.AwaitTasks(9, "m", "a", "b")
	c.CheckUntouched("others are scaled", kept, all)
	for _, s := range []string{"now", "later", "keep"} {
		for _, n := range []string{"m", "a", "b"} {
			if len(harness.TasksOn(harness.TasksOf(all, s), n)) != 1 {
				c.T.Fatalf("%s has %d tasks on %s", s, len(harness.TasksOn(harness.TasksOf(all, s), n)), n)
			}
		}
	}
	return all
}

// lose takes a worker away until its tasks are replaced, and brings it back.
func lose(c *harness.Cluster, how string, m, b *harness.Node, fault, undo func() error) {
	c.T.Helper()
	before := rebalance(c, m)
	began := time.Now()
	if err := fault(); err != nil {
		c.T.Fatal(err)
	}
	m.AwaitNodes(v1.NodeDown, b.Name)
	down := time.Since(began)
	elsewhere := func(s string) bool {
		return len(harness.TasksOf(m.ReadyTasks(), s))-len(harness.TasksOn(harness.TasksOf(m.ReadyTasks(), s), b.Name)) == 3
	}
	c.Await("the task that does not wait runs elsewhere", func() bool { return elsewhere("now") })
	now := time.Since(began)
	c.Await("the task that waits for a while runs elsewhere", func() bool { return elsewhere("later") })
	later := time.Since(began)
	replaced := m.ReadyTasks()
	if waited := newest(harness.TasksOf(replaced, "later")).Sub(m.NodeStatus(b.Name).Conditions.Find(v1.ConditionReady).TransitionTime); waited < 2*time.Second {
		c.T.Errorf("b %s: a task with 3 s of patience was replaced %s after its node was down", how, waited)
	}
	if kept := harness.TasksOn(harness.Items[v1.Task](m, "tasks"), b.Name); len(harness.TasksOf(kept, "keep")) != 1 {
		c.T.Errorf("b %s: the task that is kept there is not: %v", how, kept)
	} else if out := m.Ctl("get", "task", harness.TasksOf(kept, "keep")[0].Metadata.Name); !strings.Contains(out, "Unknown") {
		c.T.Errorf("b %s: of the task that is kept there it is said:\n%s", how, out)
	}
	began = time.Now()
	if err := undo(); err != nil {
		c.T.Fatal(err)
	}
	m.AwaitNodes(v1.NodeReady, b.Name)
	after := m.AwaitTasks(9, "m", "a", "b")
	c.CheckUntouched("b "+how+": others", append(harness.TasksOn(before, "m"), harness.TasksOn(before, "a")...), after)
	c.CheckUntouched("b "+how+": replacements", append(harness.TasksOn(replaced, "m"), harness.TasksOn(replaced, "a")...), after)
	if own := harness.TasksOn(before, b.Name); how != "has no power" {
		c.CheckUntouched("b "+how+": what was kept", harness.TasksOf(own, "keep"), after)
	}
	checkRunsOnce(c, how, after)
	c.T.Logf("b %s: down after %s, replaced after %s and %s, settled %s after it was back", how, round(down), round(now), round(later), round(time.Since(began)))
}

// newest returns when the last of the tasks was created.
func newest(tasks []v1.Task) time.Time {
	return slices.MaxFunc(tasks, func(a, b v1.Task) int { return a.Metadata.Created.Compare(b.Metadata.Created) }).Metadata.Created
}

func round(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }

// checkRunsOnce checks on the machines that each task runs where it should, and nothing else does.
func checkRunsOnce(c *harness.Cluster, how string, tasks []v1.Task) {
	c.T.Helper()
	var want []string
	for _, t := range tasks {
		want = append(want, t.Spec.Node+" "+t.Metadata.Name)
	}
	slices.Sort(want)
	var got []string
	c.Await("b "+how+": the surplus is stopped", func() bool {
		got = nil
		for _, m := range c.Nodes {
			all, err := m.Processes()
			if err != nil {
				c.T.Fatal(err)
			}
			for _, p := range all {
				if p.Kind == testbed.Task {
					got = append(got, m.Name+" "+p.Task)
				}
			}
		}
		slices.Sort(got)
		return fmt.Sprint(slices.Compact(got)) == fmt.Sprint(want)
	})
}

// testNodeRemoved removes a dead node, which also replaces the tasks that waited for it.
func testNodeRemoved(c *harness.Cluster, m, b *harness.Node) {
	before := rebalance(c, m)
	if err := b.Kill(); err != nil {
		c.T.Fatal(err)
	}
	m.AwaitNodes(v1.NodeDown, b.Name)
	m.Try("node", "rm", b.Name).Must()
	after := m.AwaitTasks(9, "m", "a")
	c.CheckUntouched("b is removed", append(harness.TasksOn(before, "m"), harness.TasksOn(before, "a")...), after)
	checkRunsOnce(c, "is removed", after)
}
