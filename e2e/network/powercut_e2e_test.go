//go:build e2e

package network

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// TestPowerCut turns a site off. A worker that boots late keeps its tasks. One that misses the grace gets its share again, and no request
// is lost by that.
func TestPowerCut(t *testing.T) {
	c := harness.New(t)
	all := c.Start("m", "a", "b")
	m, a, b := all[0], all[1], all[2]
	m.Apply(served + "  replicas: 6\n")
	address := awaitBackends(m, 6)
	awaitSpread(m, 2, 2, 2)
	before := tasksOn(m, "a")

	for _, x := range all {
		x.CutPower()
	}
	m.Start("run", "--listen", m.APIAddress())
	m.AwaitNodes(v1.NodeSuspect, "a", "b")
	late := time.Now().Add(v1.DefaultDownAfter + v1.DefaultHeartbeat)
	c.Await("requests go to the manager's tasks only", func() bool {
		backends := harness.Items[v1.VIP](m, "vips")[0].Spec.Backends
		return len(backends) == 2 && backends[0].Node == "m" && backends[1].Node == "m"
	})
	m.Try("why", "service/web").Want(0, "to boot before its tasks are replaced")
	m.Try("why", "node/a").Want(0, "to boot before its tasks are replaced")
	c.Await("the workers are later than downAfter", func() bool { return time.Now().After(late) })
	a.Start("run")
	m.AwaitNodes(v1.NodeReady, "a")
	if after := tasksOn(m, "a"); !slices.Equal(after, before) {
		t.Fatalf("a had %v, and has %v", before, after)
	}

	configureCluster(m, func(s *v1.ClusterSpec) { s.BootGrace = new(meta.Duration) })
	awaitSpread(m, 3, 3, 0)
	b.Start("run")
	m.AwaitNodes(v1.NodeReady, "b")
	awaitBackends(m, 6)
	m.Try("why", "service/web").Want(0, "(rebalanceAfter)")
	tasks := m.AwaitTasks(6)
	for _, x := range all {
		awaitAnswers(c, x.Name, x.NetNS, address+":80", tasks)
	}
	load := startLoad(c, address)
	load.during("rebalancing", func() {
		configureCluster(m, func(s *v1.ClusterSpec) { s.Rebalance, s.RebalanceAfter = nil, meta.Duration(time.Second) })
		c.Await("the metrics count the move", func() bool {
			text := m.Get("/metrics").Body
			return strings.Contains(text, "warren_rebalance_moving_tasks 1")
		})
		awaitSpread(m, 2, 2, 2)
		awaitBackends(m, 6)
	})
	load.end()
	m.Try("get", "events").Want(0, " replaced web-")

	// A restart of warren alone is no cold start.
	configureCluster(m, func(s *v1.ClusterSpec) { grace := meta.Duration(time.Hour); s.BootGrace = &grace })
	b.KillWarren()
	m.Flags = []string{"--listen", m.APIAddress()}
	restart(m, testbed.Warren)
	m.AwaitNodes(v1.NodeDown, "b")
}

// configureCluster applies the Cluster with a changed spec.
func configureCluster(m *harness.Node, change func(*v1.ClusterSpec)) {
	m.T.Helper()
	c := meta.New[v1.Cluster](v1.ClusterName)
	c.Spec = harness.Items[v1.Cluster](m, "clusters")[0].Spec
	change(&c.Spec)
	manifest, err := json.Marshal(c)
	if err != nil {
		m.T.Fatal(err)
	}
	m.Apply(string(manifest))
}

// tasksOn returns the names of the tasks of a node that are not being deleted.
func tasksOn(m *harness.Node, node string) (names []string) {
	for _, t := range harness.Items[v1.Task](m, "tasks") {
		if t.Spec.Node == node && t.Metadata.Deleted.IsZero() {
			names = append(names, t.Metadata.Name)
		}
	}
	return names
}

// awaitSpread waits until the machines have these numbers of tasks.
func awaitSpread(m *harness.Node, want ...int) {
	m.T.Helper()
	m.Await("the tasks are spread", func() bool {
		return slices.EqualFunc(m.Cluster.Nodes, want, func(x *harness.Node, n int) bool { return len(tasksOn(m, x.Name)) == n })
	})
}
