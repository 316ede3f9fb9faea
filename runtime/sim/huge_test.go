package sim

import (
	"fmt"
	"math"
	"net/netip"
	"os"
	"runtime"
	"slices"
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
// tenth of the nodes, and the first minute of rebalancing after their return.
func TestHuge(t *testing.T) {
	nodes, err := strconv.Atoi(os.Getenv("NODES"))
	if err != nil {
		t.Skip("on request: NODES=1000 go test ./runtime/sim -run TestHuge -v -timeout 0")
	}
	agents := newStubs(t, nodes)
	w := agents.w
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
	phase("nodes join", func() { // all of them, since each that joins later has all services reconciled
		joining := func(name string) bool { return w.check.nodes[name].Status.State != v1.NodeReady }
		for slices.ContainsFunc(agents.names, joining) {
			advance(t, w, time.Second)
		}
	})
	phase("tasks start", func() {
		for i := range 10 * nodes {
			put(t, w, Service(fmt.Sprint("s", i), "hello:1", 10, withPort))
		}
		allReady()
	})
	phase("a minute at rest", func() { advance(t, w, time.Minute) })
	phase("a tenth of the nodes is lost", func() {
		for i := range nodes / 10 {
			agents.cut[agents.names[10*i]] = true
		}
		advance(t, w, 20*time.Second)
		allReady()
	})
	phase("they return", func() { clear(agents.cut); advance(t, w, 25*time.Second) })
	phase("they get tasks", func() { advance(t, w, time.Minute) })
	t.Logf("%d tasks have moved", w.check.movesDone)
}

// stubs stand in for agents: a thousand copies of all VIPs do not fit into one process. They send heartbeats, and report their new tasks
// as ready three times a second. Their subnets are given, since the mesh has addresses for 254 nodes only.
type stubs struct {
	t     *testing.T
	w     *Cluster
	names []string
	cut   map[string]bool
	hosts map[string]netip.Addr // the last address of each node
	seen  store.Revision
}

func newStubs(t *testing.T, nodes int) *stubs {
	t.Helper()
	w := New(Config{Seed: 1, Lag: 50 * time.Millisecond, SkipChecks: true, RebalanceAfter: 30 * time.Second})
	s := &stubs{t: t, w: w, cut: map[string]bool{}, hosts: map[string]netip.Addr{}}
	o, err := w.store.Get(t.Context(), meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	must(t, err)
	cluster := o.Clone().(*v1.Cluster)
	cluster.Spec.TaskNetwork, cluster.Spec.ServiceNetwork = "10.0.0.0/8", "172.16.0.0/16"
	s.commit(store.UpdateOp(cluster))
	for i := 1; i <= nodes; i++ {
		n := meta.New[v1.Node](fmt.Sprintf("n%04d", i))
		subnet := netip.MustParsePrefix(fmt.Sprintf("10.%d.%d.0/24", i/256, i%256))
		n.Status = v1.NodeStatus{OS: "linux", Arch: "amd64", Version: meta.Release, Role: v1.RoleWorker, Subnet: subnet.String()}
		s.names, s.hosts[n.Metadata.Name] = append(s.names, n.Metadata.Name), subnet.Addr().Next()
		s.commit(store.CreateOp(n))
	}
	s.seen = w.Revision()
	s.beat()
	s.report()
	return s
}

func (s *stubs) commit(ops ...store.Op) {
	s.w.check.writer = nil
	_, err := s.w.store.Commit(s.t.Context(), ops...)
	must(s.t, err)
	s.w.publish()
}

func (s *stubs) beat() {
	for _, name := range s.names {
		if !s.cut[name] {
			s.w.managers.leader.heartbeat(name, math.MaxInt32)
		}
	}
	s.w.timers.set(s.w.now.Add(v1.DefaultHeartbeat), s.beat)
}

func (s *stubs) report() {
	reports := map[string][]store.Op{}
	if s.seen != s.w.Revision() {
		for _, t := range s.w.check.tasks {
			if node := t.Spec.Node; node != "" && !t.Status.Ready && !s.cut[node] {
				reports[node] = append(reports[node], store.UpdateOp(t))
			}
		}
	}
	s.seen = s.w.Revision()
	for _, node := range meta.SortedKeys(reports) {
		slices.SortFunc(reports[node], func(a, b store.Op) int { return strings.Compare(a.Key.Name, b.Key.Name) })
		for ops := range slices.Chunk(reports[node], 20) {
			for i := range ops {
				t := ops[i].Object.Clone().(*v1.Task)
				s.hosts[node] = s.hosts[node].Next()
				t.Status = v1.TaskStatus{Phase: v1.TaskRunning, Ready: true, PID: 1, StartedAt: s.w.now, Address: s.hosts[node].String(),
					ImageDigest: s.w.pushes.resolve(t.Spec.Image)}
				ops[i].Object = t
			}
			s.commit(ops...)
		}
	}
	s.w.timers.set(s.w.now.Add(time.Second/3), s.report)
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
