package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/scheduler"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// lopsided returns a cluster that rebalances after a minute. The services have all of their tasks on the first of three nodes, and the
// others have just joined.
func lopsided(t *testing.T, seed uint64, services ...*v1.Service) *Cluster {
	t.Helper()
	w := New(Config{Seed: seed, Nodes: 1, Lag: 50 * time.Millisecond, StepTime: time.Second, RebalanceAfter: time.Minute})
	for _, s := range services {
		put(t, w, s)
	}
	advance(t, w, 30*time.Second)
	w.newNode("n002")
	w.newNode("n003")
	return w
}

func web(replicas int) *v1.Service { return Service("web", "hello:1", replicas, withPort) }

// awaitMove runs until a task of the service web has a successor that is bound to a node.
func awaitMove(t *testing.T, w *Cluster) (old string, to int) {
	t.Helper()
	for range 3000 {
		advance(t, w, 100*time.Millisecond)
		old, to := v1.MovingTask(w.check.services["web"])
		for _, x := range w.check.tasks {
			if old != "" && w.check.tasks[old] != nil && v1.IsMoveOf(x, w.check.tasks[old]) && x.Spec.Node == to {
				return old, slices.Index(w.nodes, w.byName[to])
			}
		}
	}
	t.Fatal("no move begins")
	return "", 0
}

// wantExplanation checks what the leader's balancer says about the service web.
func wantExplanation(t *testing.T, w *Cluster, want string) {
	t.Helper()
	all, err := control.Explain(context.Background(), scheduler.Balancer{Memory: w.managers.leader.balancer}, w.managers.leader.engine.Snapshot(), w.now, "")
	if got := strings.Join(all[meta.Key{Kind: "Service", Name: "web"}], "\n"); err != nil || !strings.Contains(got, want) {
		t.Errorf("the explanation is %q, %v; want %q", got, err, want)
	}
}

func wantIdle(t *testing.T, w *Cluster, d time.Duration) {
	t.Helper()
	before := w.Revision()
	if advance(t, w, d); w.Revision() != before {
		t.Fatalf("%s of idling wrote %d commits", d, w.Revision()-before)
	}
}

// Nodes that miss the grace after a power cut get their share again: one task at a time, each with a single move, and none stops while
// it gets connections.
func TestRebalance(t *testing.T) {
	for seed := range uint64(5) {
		w := twoEach(t, Config{Seed: seed, RebalanceAfter: v1.DefaultRebalanceAfter, Managers: 1 + 2*int(seed%2)})
		powerCut(w, 3*time.Minute, 3*time.Minute+30*time.Second)
		advance(t, w, 7*time.Minute)
		wantTasks(t, w, 6, 0, 0)
		wantExplanation(t, w, "(rebalanceAfter)")
		w.check.leastReady, w.check.mostLive, w.check.inOrder = map[string]int{"web": 6}, map[string]int{"web": 7}, true
		if w.LostAnswers = 50; seed == 3 {
			awaitMove(t, w)
			w.managers.ReplaceLeader()
		}
		advance(t, w, 10*time.Minute)
		wantTasks(t, w, 2, 2, 2)
		if s := w.check.services["web"].Status; w.check.movesBegun != 4 || s.Rollout != nil || s.Rebalance != nil {
			t.Fatalf("seed %d: %d moves, and the status %+v", seed, w.check.movesBegun, s)
		}
		wantIdle(t, w, 30*time.Minute)
	}
}

// Services with a single replica are spread for the sake of the nodes.
func TestRebalanceSingles(t *testing.T) {
	var all []*v1.Service
	for i := range 6 {
		all = append(all, Service(fmt.Sprint("s", i), "hello:1", 1, nil))
	}
	w := lopsided(t, 1, all...)
	advance(t, w, 10*time.Minute)
	if wantTasks(t, w, 2, 2, 2); w.check.movesBegun != 4 {
		t.Errorf("%d moves, want 4", w.check.movesBegun)
	}
}

func TestRebalanceOff(t *testing.T) {
	w := lopsided(t, 1, web(6))
	w.Configure(func(c *v1.ClusterSpec) { c.Rebalance = nil }) // as a manifest without it
	old, _ := awaitMove(t, w)
	w.Configure(func(c *v1.ClusterSpec) { c.Rebalance = new(bool) })
	advance(t, w, 10*time.Minute)
	if wantTasks(t, w, 6, 0, 0); w.check.tasks[old] == nil {
		t.Errorf("%s is gone", old)
	}
	wantExplanation(t, w, "spec.rebalance of the cluster is off")
}

func TestRebalanceLeavesAlone(t *testing.T) {
	mount := func(m v1.Mount) func(*v1.Service) {
		return func(s *v1.Service) { m.Path = "/data"; s.Spec.Mounts = []v1.Mount{m} }
	}
	for name, x := range map[string]struct {
		change func(*v1.Service)
		why    string
	}{
		"host path":           {mount(v1.Mount{HostPath: "/srv"}), "data"},
		"read-only host path": {mount(v1.Mount{HostPath: "/srv", ReadOnly: true}), "data"},
		"emptyDir":            {mount(v1.Mount{EmptyDir: &v1.EmptyDir{Name: "cache"}}), "data"},
		"volume":              {mount(v1.Mount{Volume: "data"}), "data"},
		"Compose":             {func(s *v1.Service) { s.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone) }, "Compose"},
		"job":                 {func(s *v1.Service) { s.Spec.Restart.Policy = v1.RestartOnFailure }, "restart.policy"},
		"StopFirst":           {func(s *v1.Service) { s.Spec.Update = &v1.Update{Order: v1.StopFirst} }, "update.order"},
		"Keep":                {func(s *v1.Service) { s.Spec.NodeLoss = &v1.NodeLoss{Action: v1.Keep} }, "nodeLoss"},
		"ordinal":             {func(s *v1.Service) { s.Spec.Hostname, s.Spec.HostnameOrdinal = "db", true }, "hostnameOrdinal"},
		"affinity":            {func(s *v1.Service) { withPort(s); s.Spec.Affinity = v1.AffinityClientIP }, "affinity"},
		"networkOf":           {func(s *v1.Service) { s.Spec.NetworkOf = "other" }, "share a namespace"},
		"constraint":          {func(s *v1.Service) { s.Spec.Placement.Constraints = []string{"node.name == n001"} }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := lopsided(t, 1)
			advance(t, w, 5*time.Second)
			w.setNodeSpec(1, v1.NodeSpec{Unschedulable: true})
			w.setNodeSpec(2, v1.NodeSpec{Unschedulable: true})
			data := meta.New[v1.Volume]("data")
			data.Spec.PerSlot = true
			w.mustCommit(store.Op{Verb: store.Put, Key: data.Key(), Object: data, Guard: store.Any})
			s := Service("web", "hello:1", 4, x.change)
			if s.Spec.NetworkOf != "" {
				put(t, w, Service(s.Spec.NetworkOf, "hello:1", 3, nil))
			}
			put(t, w, s)
			advance(t, w, time.Minute)
			w.uncordonAll()
			advance(t, w, 5*time.Minute)
			if ready := w.check.services["web"].Status.Ready; w.check.movesBegun > 0 || ready != 4 {
				t.Errorf("%d moves, %d tasks are ready", w.check.movesBegun, ready)
			}
			wantExplanation(t, w, x.why)
		})
	}
}

// The groups of placement.spread count before the nodes, and nodes without room get nothing.
func TestRebalancePlacement(t *testing.T) {
	for name, x := range map[string]struct {
		prepare func(*Cluster, *v1.Service)
		want    []int
	}{
		"spread": {func(w *Cluster, s *v1.Service) {
			s.Spec.Placement.Spread = []string{"node.labels.zone"}
			w.Label(2, "roof")
		}, []int{2, 2, 4}},
		"cordoned destination": {func(w *Cluster, _ *v1.Service) { w.setNodeSpec(1, v1.NodeSpec{Unschedulable: true}) }, []int{4, 0, 4}},
		"cordoned source":      {func(w *Cluster, _ *v1.Service) { w.setNodeSpec(0, v1.NodeSpec{Unschedulable: true}) }, []int{8, 0, 0}},
		"no room": {func(w *Cluster, _ *v1.Service) {
			put(t, w, Service("large", "hello:1", 1, func(s *v1.Service) {
				s.Spec.Placement.Constraints, s.Spec.Resources.Reservations.CPU = []string{"node.name == n002"}, w.nodes[1].machine.Info.Capacity.CPU
			}))
		}, []int{4, 1, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			s := web(8)
			s.Spec.Resources.Reservations.CPU = 10
			w := lopsided(t, 1, s)
			advance(t, w, 5*time.Second)
			x.prepare(w, s)
			put(t, w, s)
			advance(t, w, 10*time.Minute)
			if wantTasks(t, w, x.want...); w.check.movesBegun != 8-x.want[0] {
				t.Errorf("%d moves", w.check.movesBegun)
			}
		})
	}
}

// A successor that fails takes nothing from the service, also after an update, and its node is given up in the end.
func TestRebalanceFails(t *testing.T) {
	for name, fate := range map[string]fake.Behavior{"no image": {NoImage: true}, "rejected": {Rejected: true}, "does not start": {StartFails: true},
		"never ready": {Unready: true}, "has data": {ImageVolume: true}, "crashes": {Lives: 8 * time.Second, ExitCode: 1}} {
		t.Run(name, func(t *testing.T) {
			checked := func(s *v1.Service) {
				monitor, deadline := meta.Duration(10*time.Second), meta.Duration(time.Minute)
				s.Spec.Readiness, s.Spec.Update = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}, &v1.Update{Monitor: &monitor, ProgressDeadline: &deadline}
				s.Metadata.Annotate(v1.AnnotationKubernetes, "default/Deployment/web") // it gets no volumes for its image
			}
			w := New(Config{Seed: 1, Nodes: 1, Lag: 50 * time.Millisecond, StepTime: time.Second, RebalanceAfter: 30 * time.Second})
			for _, image := range []string{"hello:1", "hello:2"} {
				put(t, w, Service("web", image, 6, checked))
				advance(t, w, time.Minute)
			}
			w.newNode("n002")
			w.newNode("n003")
			w.nodes[1].machine.Behavior = func(host.Task) fake.Behavior { return fate }
			w.check.leastReady = map[string]int{"web": 6}
			before := w.check.services["web"].Status
			advance(t, w, 5*time.Minute)
			wantTasks(t, w, 3, 0, 3)
			wantExplanation(t, w, "a move to node n002 is tried again")
			advance(t, w, 20*time.Minute)
			wantExplanation(t, w, "no task moves to node n002")
			after := w.check.services["web"].Status
			if *after.Rollout != *before.Rollout || !slices.Equal(after.Conditions, before.Conditions) || w.check.movesBegun != 3+3 {
				t.Errorf("after %d moves the status is %+v, %+v; was %+v", w.check.movesBegun, after, after.Rollout, before)
			}
			w.managers.ReplaceLeader()
			wantIdle(t, w, 15*time.Minute)
		})
	}
}

// A node that is lost again and again gets tasks only at first, and does not keep others from getting theirs.
func TestRebalanceFlapping(t *testing.T) {
	w := lopsided(t, 1, web(6))
	for round := range 8 {
		before := w.check.movesBegun
		advance(t, w, 3*time.Minute)
		if round > 2 {
			if wantTasks(t, w, 3, 0, 3); w.check.movesBegun != before {
				t.Fatalf("tasks move after %d outages", round)
			}
			wantExplanation(t, w, "node n002 was lost")
		}
		w.Cut(1, 30*time.Second)
		advance(t, w, 30*time.Second)
	}
	advance(t, w, 40*time.Minute)
	wantTasks(t, w, 2, 2, 2)
}

// Whatever happens during a move, the service keeps its tasks and ends up spread evenly.
func TestRebalanceInterrupted(t *testing.T) {
	for name, x := range map[string]struct {
		do    func(w *Cluster, old string, to int)
		least int
	}{
		"update":                 {func(w *Cluster, _ string, _ int) { put(t, w, Service("web", "hello:2", 6, withPort)) }, 6},
		"drain of the source":    {func(w *Cluster, _ string, _ int) { w.setNodeSpec(0, gentle) }, 6},
		"drain of the target":    {func(w *Cluster, _ string, to int) { w.setNodeSpec(to, force) }, 6},
		"loss of the target":     {func(w *Cluster, _ string, to int) { w.Reboot(to, 30*time.Second) }, 6},
		"loss of the source":     {func(w *Cluster, _ string, _ int) { w.Reboot(0, 30*time.Second) }, 0},
		"loss of all managers":   {func(w *Cluster, _ string, _ int) { w.managers.KillAll(30 * time.Second) }, 6},
		"deletion of the task":   {func(w *Cluster, old string, _ int) { w.mustCommit(store.DeleteOp(w.check.tasks[old])) }, 5},
		"a change that is tried": {func(w *Cluster, _ string, _ int) { tryChange(w) }, 6},
	} {
		t.Run(name, func(t *testing.T) {
			w := lopsided(t, 2, web(6))
			old, to := awaitMove(t, w)
			w.check.leastReady = map[string]int{"web": x.least}
			x.do(w, old, to)
			advance(t, w, 2*time.Minute)
			w.uncordonAll()
			advance(t, w, 12*time.Minute)
			settle(t, w, time.Minute)
			wantTasks(t, w, 2, 2, 2)
		})
	}
}

// tryChange creates a trial that nobody confirms within three minutes.
func tryChange(w *Cluster) {
	trial := meta.New[v1.Trial]("t1")
	trial.Spec.Within = meta.Duration(3 * time.Minute)
	w.mustCommit(store.CreateOp(trial))
}

// No task moves while a failure could be held against a change, or while the service is not healthy.
func TestRebalanceWaits(t *testing.T) {
	for name, x := range map[string]struct {
		do  func(*Cluster)
		why string
	}{
		"trial": {tryChange, "waits to be confirmed"},
		"canary": {func(w *Cluster) {
			s := Service("web", "hello:2", 6, withPort)
			s.Spec.Update = &v1.Update{Strategy: v1.Canary, Steps: []v1.UpdateStep{{Percent: 10}}}
			put(t, w, s)
		}, "being updated"},
		"dependency": {func(w *Cluster) {
			s := web(6)
			s.Spec.DependsOn = []v1.Dependency{{Service: "db"}}
			put(t, w, Service("db", "hello:1", 0, nil))
			put(t, w, s)
		}, "which it depends on"},
		"crashes": {func(w *Cluster) {
			w.nodes[0].machine.Behavior = func(host.Task) fake.Behavior { return fake.Behavior{StartFails: true} }
			w.Crash(0, 1)
		}, "is not healthy"},
	} {
		t.Run(name, func(t *testing.T) {
			w := lopsided(t, 1, web(6))
			x.do(w)
			if advance(t, w, 150*time.Second); w.check.movesBegun > 0 {
				t.Error("a task moves")
			}
			wantExplanation(t, w, x.why)
		})
	}
}

// A set judges the services that it has changed by their tasks, so these stay until it is done.
func TestRebalanceWaitsForSet(t *testing.T) {
	s := newSite(1, byKiosk)
	s.Configure(func(c *v1.ClusterSpec) { c.DefaultNew(); c.RebalanceAfter = meta.Duration(10 * time.Second) })
	advance(t, s.Cluster, 5*time.Second)
	s.setNodeSpec(1, v1.NodeSpec{Unschedulable: true})
	s.setNodeSpec(2, v1.NodeSpec{Unschedulable: true})
	must(t, s.deliver(release{image: "1", config: "a", agent: "1", till: "1"}))
	advance(t, s.Cluster, 30*time.Second)
	s.uncordonAll()
	if advance(t, s.Cluster, 2*time.Minute); s.check.movesBegun > 0 {
		t.Error("a task moves")
	}
	wantExplanation(t, s.Cluster, "is on probation")
	if advance(t, s.Cluster, 10*time.Minute); s.check.movesDone != 1 {
		t.Errorf("%d tasks have moved after the probation", s.check.movesDone)
	}
}

// Random services on nodes that join at random times end up spread evenly, and few tasks move twice.
func TestRebalanceEnds(t *testing.T) {
	lives(t, func(seed uint64) error {
		if seed%4 != 0 {
			return nil
		}
		w := New(Config{Seed: seed, Nodes: 1, Lag: 200 * time.Millisecond, StepTime: time.Second, LostAnswers: 20, RebalanceAfter: 20 * time.Second})
		tasks := 0
		for i := range 1 + w.rng.IntN(4) {
			s := Service(fmt.Sprint("s", i), "hello:1", 1+w.rng.IntN(6), withPort)
			w.mustCommit(store.CreateOp(s))
			tasks += *s.Spec.Replicas
		}
		for i := range 1 + w.rng.IntN(4) {
			w.Run(10*time.Second + w.upTo(10*time.Second))
			w.newNode(fmt.Sprint("new", i))
		}
		w.check.inOrder = true
		if err := untilBalanced(w); err != nil {
			return err
		}
		for name := range w.check.services {
			on := make([]int, len(w.nodes))
			for _, x := range w.check.tasks {
				if x.Spec.Service == name {
					on[slices.Index(w.nodes, w.byName[x.Spec.Node])]++
				}
			}
			if slices.Max(on)-slices.Min(on) > 1 {
				w.fail("the nodes have %v tasks of %s", on, name)
			}
		}
		if w.check.movesBegun > tasks {
			w.fail("%d moves of %d tasks", w.check.movesBegun, tasks)
		}
		return w.err
	})
}

// untilBalanced runs until the longest wait of the balancer has passed without a move.
func untilBalanced(w *Cluster) error {
	quiet := 32*w.RebalanceAfter + 30*time.Second
	for end := w.now.Add(2 * time.Hour); w.RebalanceAfter > 0 && w.err == nil; {
		began := w.now
		if w.Run(quiet); w.check.lastMove.Before(began) {
			break
		}
		if w.now.After(end) {
			w.fail("tasks move without end")
		}
	}
	return w.err
}

// In a balanced cluster the status of tasks is of no concern to the balancer.
func TestRebalanceCostsNothing(t *testing.T) {
	w := twoEach(t, Config{Seed: 1, RebalanceAfter: time.Minute})
	advance(t, w, 2*time.Minute)
	runs, engine := 0, w.managers.leader.engine
	engine.OnReconcile = func(o control.Outcome) {
		if w.managers.leader.done(o); o.Controller == "balancer" {
			runs++
		}
	}
	for i := range 9 {
		w.Crash(i%3, 1)
		advance(t, w, 20*time.Second)
	}
	if runs > 0 {
		t.Errorf("the balancer ran %d times", runs)
	}
}
