package sim

import (
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func withPort(s *v1.Service) { s.Spec.Ports = []v1.ServicePort{{Port: 80}} }

// twoEach returns a cluster with two tasks of the service web on each of three nodes.
func twoEach(t *testing.T, c Config) *Cluster {
	t.Helper()
	c.Nodes, c.Lag, c.StepTime = 3, 50*time.Millisecond, time.Second
	w := New(c)
	advance(t, w, 5*time.Second)
	put(t, w, Service("web", "hello:1", 6, withPort))
	settle(t, w, time.Minute)
	wantTasks(t, w, 2, 2, 2)
	return w
}

func advance(t *testing.T, w *Cluster, d time.Duration) {
	t.Helper()
	if err := w.Run(d); err != nil {
		t.Fatal(err)
	}
}

// wantTasks checks the number of tasks on each node.
func wantTasks(t *testing.T, w *Cluster, want ...int) {
	t.Helper()
	var got []int
	for _, n := range w.nodes {
		got = append(got, tasksOn(w, n.name))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("seed %d, at %s: the nodes have %v tasks, want %v", w.Seed, w.now.Sub(start), got, want)
	}
}

// powerCut turns all machines off. The managers and the first node are back after 10 s, the others later.
func powerCut(w *Cluster, second, third time.Duration) {
	w.PowerCut(10*time.Second, 0)
	w.Cut(1, 10*time.Second+second)
	w.Cut(2, 10*time.Second+third)
}

// Nodes that boot later than the managers keep their tasks, also under the next leader, and get no requests meanwhile.
func TestColdStart(t *testing.T) {
	for seed := range uint64(6) {
		w := twoEach(t, Config{Seed: seed, Managers: 1 + 2*int(seed%2)})
		names := meta.SortedKeys(w.check.tasks)
		powerCut(w, 30*time.Second, 90*time.Second)
		advance(t, w, 19*time.Second)
		for _, b := range w.check.vips["web"].Spec.Backends {
			if b.Node != "n001" && w.check.nodes["n001"].Status.State == v1.NodeReady {
				t.Fatalf("seed %d: requests go to %s, which is not back", seed, b.Node)
			}
		}
		advance(t, w, 14*time.Second)
		w.managers.ReplaceLeader()
		advance(t, w, 80*time.Second)
		settle(t, w, time.Minute)
		if after := meta.SortedKeys(w.check.tasks); !slices.Equal(after, names) {
			t.Fatalf("seed %d: a power cut replaced tasks: %v, then %v", seed, names, after)
		}
	}
}

// A node that does not boot loses its tasks after the grace. One that was back and fails again has no grace.
func TestColdStartEnds(t *testing.T) {
	w := twoEach(t, Config{Seed: 1})
	w.Configure(func(c *v1.ClusterSpec) { grace := meta.Duration(time.Minute); c.BootGrace = &grace })
	powerCut(w, 0, time.Hour)
	advance(t, w, 20*time.Second)
	w.Cut(1, time.Hour)
	advance(t, w, 15*time.Second)
	wantTasks(t, w, 4, 0, 2)
	advance(t, w, 40*time.Second)
	wantTasks(t, w, 6, 0, 0)
}

// Workers that have run all the time stay in the virtual IP when the only manager is back.
func TestManagerReboots(t *testing.T) {
	w := twoEach(t, Config{Seed: 1})
	before := w.check.vips["web"].Spec.Turn
	w.managers.Reboot(0, 30*time.Second)
	w.Cut(2, 34*time.Second) // it takes its time to connect again
	if advance(t, w, time.Minute); w.check.vips["web"].Spec.Turn != before {
		t.Error("the backends have changed")
	}
}

// After a power cut a task waits for its dependency on a node that boots late, and is heard before it can report.
func TestColdStartKeepsOrder(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: 2 * time.Second})
	on := func(node string, needs ...v1.Dependency) func(*v1.Service) {
		return func(s *v1.Service) {
			s.Spec.Placement.Constraints, s.Spec.DependsOn = []string{"node.name == " + node}, needs
		}
	}
	put(t, w, Service("db", "hello:1", 1, on("n002")))
	put(t, w, Service("web", "hello:1", 1, on("n001", v1.Dependency{Service: "db"})))
	settle(t, w, time.Minute)
	w.Reboot(1, 70*time.Second)
	w.PowerCut(10*time.Second, 0)
	w.nodes[0].machine.OnStart = func(host.Task) {
		if db := w.nodes[1]; db.off || len(db.machine.Running()) == 0 {
			w.fail("web starts before db")
		}
	}
	advance(t, w, 90*time.Second)
	if len(w.nodes[0].machine.Running()) != 1 {
		t.Error("web does not start")
	}
}

// Failover takes no longer after anything but a cold start.
func TestWarmStart(t *testing.T) {
	for name, fault := range map[string]func(*Cluster){
		"another leader":      func(w *Cluster) { w.managers.ReplaceLeader() },
		"a restart of warren": func(w *Cluster) { w.managers.KillAll(0) },
		"reboots of one manager after the other": func(w *Cluster) {
			for i := range w.managers.all {
				w.managers.Reboot(i, 5*time.Second)
				advance(t, w, 10*time.Second)
			}
			w.managers.ReplaceLeader()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := twoEach(t, Config{Seed: 1, Managers: 3})
			fault(w)
			w.Cut(2, time.Hour)
			advance(t, w, 20*time.Second)
			wantTasks(t, w, 3, 3, 0)
		})
	}
}
