package sim

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// TestHuge measures the leader of a cluster of NODES nodes with 100 tasks each, in services of 10 replicas with a port: the start, the loss of a
// tenth of the nodes, and the first minutes of rebalancing after their return.
func TestHuge(t *testing.T) {
	nodes, err := strconv.Atoi(os.Getenv("NODES"))
	if err != nil {
		t.Skip("on request: NODES=1000 go test ./runtime/sim -run TestHuge -v -timeout 0")
	}
	w := hugeCluster(t, nodes)
	reconciles := map[string]int{}
	leader := w.managers.leader
	leader.engine.OnReconcile = func(o control.Outcome) { leader.done(o); reconciles[o.Controller]++ }
	phase := func(name string, do func()) {
		clear(reconciles)
		began, cpu, commits := w.now, processorTime(t), w.Revision()
		do()
		cpu = processorTime(t) - cpu
		var memory runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&memory)
		var counts []string
		for _, c := range []string{"reconciler", "vip", "scheduler", "balancer"} {
			counts = append(counts, fmt.Sprint(c, " ", reconciles[c]))
		}
		t.Logf("%s: %s simulated, %s of processor time, %d commits, a heap of %d MiB; reconciles: %s", name, w.now.Sub(began),
			cpu.Round(10*time.Millisecond), w.Revision()-commits, memory.HeapAlloc>>20, strings.Join(counts, ", "))
	}
	allReady := func() {
		for end := w.now.Add(10 * time.Minute); servingTasks(w) < 100*nodes; advance(t, w, time.Second) {
			if w.now.After(end) {
				t.Fatalf("%d tasks are ready", servingTasks(w))
			}
		}
	}
	phase("nodes join", func() { advance(t, w, 5*time.Second) })
	phase("tasks start", func() {
		for i := range 10 * nodes {
			put(t, w, Service(fmt.Sprint("s", i), "hello:1", 10, withPort))
		}
		allReady()
	})
	phase("a minute at rest", func() { advance(t, w, time.Minute) })
	phase("a tenth of the nodes is lost", func() {
		for i := range nodes / 10 {
			w.Cut(10*i+1, time.Minute)
		}
		advance(t, w, 20*time.Second)
		allReady()
	})
	phase("they return", func() { advance(t, w, time.Minute) })
	phase("they get tasks", func() { advance(t, w, 2*time.Minute) })
	t.Logf("%d tasks have moved", w.check.movesDone)
}

// hugeCluster returns a cluster that takes two shortcuts. Its nodes have their subnets already, since the mesh has addresses for 254
// only. And they see nothing but their own tasks: a thousand copies of all VIPs do not fit into one process.
func hugeCluster(t *testing.T, nodes int) *Cluster {
	t.Helper()
	w := New(Config{Seed: 1, Lag: 50 * time.Millisecond, StepTime: 300 * time.Millisecond, SkipChecks: true, RebalanceAfter: time.Minute})
	o, err := w.store.Get(t.Context(), meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	must(t, err)
	cluster := o.Clone().(*v1.Cluster)
	cluster.Spec.TaskNetwork, cluster.Spec.ServiceNetwork = "10.0.0.0/8", "172.16.0.0/16"
	_, err = w.store.Commit(t.Context(), store.UpdateOp(cluster))
	must(t, err)
	for i := 1; i <= nodes; i++ {
		n := meta.New[v1.Node](fmt.Sprintf("n%04d", i))
		n.Status.Subnet = fmt.Sprintf("10.%d.%d.0/24", i/256, i%256)
		_, err = w.store.Commit(t.Context(), store.CreateOp(n))
		must(t, err)
		w.publish()
		w.newNode(n.Metadata.Name)
		w.nodes[i-1].visible = onlyOwn(n.Metadata.Name)
	}
	return w
}

func onlyOwn(node string) func(meta.Object) bool {
	return func(o meta.Object) bool {
		switch o := o.(type) {
		case *v1.Task:
			return o.Spec.Node == node
		case *v1.Node:
			return o.Metadata.Name == node
		case *v1.Cluster:
			return true
		}
		return false
	}
}

// servingTasks counts the ready tasks on nodes that are ready.
func servingTasks(w *Cluster) (n int) {
	for _, t := range w.check.tasks {
		if serves(t) && w.check.nodes[t.Spec.Node].Status.State == v1.NodeReady {
			n++
		}
	}
	return n
}

func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var used syscall.Rusage
	must(t, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
