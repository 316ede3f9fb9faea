package sim

import (
	"maps"
	"slices"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// startsOf returns how often each task was started, by node.
func startsOf(w *Cluster) map[string]int {
	all := map[string]int{}
	for _, n := range w.nodes {
		for task, count := range n.machine.Starts {
			all[task+" on "+n.name] = count
		}
	}
	return all
}

// wantNoStarts fails the test if a process starts during or after a fault.
func wantNoStarts(t *testing.T, w *Cluster, fault func()) {
	t.Helper()
	settle(t, w, time.Minute)
	before := startsOf(w)
	fault()
	run(t, w, time.Minute)
	settle(t, w, time.Minute)
	if after := startsOf(w); !maps.Equal(after, before) {
		t.Fatalf("seed %d: starts = %v, want %v", w.Seed, after, before)
	}
}

func smallSite(seed uint64, nodes int) *Cluster {
	return New(Config{Seed: seed, Nodes: nodes, Lag: 200 * time.Millisecond, StepTime: time.Second,
		Capacity: v1.ResourceList{CPU: 1000, Memory: 1 << 30, Pids: 1000}})
}

// A link that drops for 20 s every minute restarts no task that has nowhere else to go, also during a paused update.
func TestFlappingLink(t *testing.T) {
	for seed := range uint64(10) {
		w := smallSite(seed, 2)
		apply := func(image, paused string) {
			for _, s := range immobileServices(image) {
				s.Metadata.Annotations = map[string]string{v1.AnnotationPaused: paused} // an empty value removes it
				put(t, w, s)
			}
		}
		apply("hello:1", "")
		wantNoStarts(t, w, func() { flap(t, w) })
		apply("hello:2", "true")
		before := startsOf(w)
		flap(t, w)
		if after := startsOf(w); !maps.Equal(after, before) {
			t.Fatalf("seed %d: starts = %v, want %v", seed, after, before)
		}

		w.Cut(0, 2*time.Minute)
		run(t, w, time.Minute)
		apply("hello:3", "")
		run(t, w, 50*time.Second)
		if got := w.check.services["large"].Status.Updated; got != 2 {
			t.Fatalf("seed %d: %d tasks are updated while a node is down, want 2", seed, got)
		}
		run(t, w, time.Minute)
		settle(t, w, 2*time.Minute)
	}
}

func immobileServices(image string) []*v1.Service {
	return []*v1.Service{
		Service("pinned", image, 1, func(s *v1.Service) { s.Spec.Placement.Constraints = []string{"node.name == n001"} }),
		Service("large", image, 2, func(s *v1.Service) { s.Spec.Resources.Reservations.CPU = 600 }),
		Service("apart", image, 2, func(s *v1.Service) { s.Spec.Placement.MaxPerNode = 1 }),
		Service("db", image, 2, mounting(ownPath)),
	}
}

func flap(t *testing.T, w *Cluster) {
	t.Helper()
	for range 5 {
		w.Cut(0, 20*time.Second)
		run(t, w, time.Minute)
	}
}

// The old tasks stay beside successors that cannot start.
func TestFlappingLinkAfterFailedUpdate(t *testing.T) {
	for seed := range uint64(3) {
		w := smallSite(seed, 2)
		for _, n := range w.nodes {
			n.machine.Behavior = func(t host.Task) fake.Behavior {
				return fake.Behavior{NoImage: t.Template.Image == "missing"}
			}
		}
		for _, image := range []string{"hello:1", "missing"} {
			for _, s := range immobileServices(image) {
				s.Spec.Update = &v1.Update{Parallelism: 2}
				put(t, w, s)
			}
			run(t, w, 12*time.Minute)
		}
		before := w.nodes[0].machine.Running()
		flap(t, w)
		if after := w.nodes[0].machine.Running(); len(after) != 4 || !slices.Equal(after, before) {
			t.Fatalf("seed %d: running = %v, want all four of %v", seed, after, before)
		}
	}
}

// Tasks of which nothing is known do not count as ready.
func TestReadyCountOfUnpluggedManager(t *testing.T) {
	w := smallSite(1, 3)
	put(t, w, Service("web", "hello:1", 3, nil))
	wantNoStarts(t, w, func() {
		w.UnplugManagers(90 * time.Second)
		for _, want := range []int{0, 3} {
			run(t, w, time.Minute)
			if got := w.check.services["web"].Status.Ready; got != want {
				t.Fatalf("ready = %d, want %d", got, want)
			}
		}
	})
}

// A task that waits for its node moves as soon as another one has room.
func TestStandInGetsRoom(t *testing.T) {
	w := smallSite(1, 2)
	large := func(s *v1.Service) { s.Spec.Resources.Reservations.CPU = 600 }
	run(t, w, 10*time.Second)
	for _, name := range []string{"first", "second"} {
		put(t, w, Service(name, "hello:1", 1, large))
		settle(t, w, time.Minute)
	}
	w.Cut(0, time.Hour)
	run(t, w, time.Minute)
	put(t, w, Service("second", "hello:1", 0, large))
	run(t, w, 30*time.Second)
	if st := w.check.services["first"].Status; st.Ready != 1 || live(w.check.tasks["first-1-1"]) {
		t.Fatalf("%d tasks are ready, want 1, and the lost one deleted", st.Ready)
	}
}

func TestShortAbsences(t *testing.T) {
	faults := map[string]func(*Cluster) time.Duration{
		"manager unplugged": func(w *Cluster) time.Duration { w.UnplugManagers(25 * time.Second); return 0 },
		"for an hour":       func(w *Cluster) time.Duration { w.UnplugManagers(time.Hour); return time.Hour },
		"planned stop":      func(w *Cluster) time.Duration { w.StopAgent(0, 45*time.Second); return 0 },
		"switch off": func(w *Cluster) time.Duration {
			for i := range w.nodes {
				w.Cut(i, 25*time.Second+w.upTo(10*time.Second))
			}
			return 0
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(3) {
				w := smallSite(seed, 3)
				put(t, w, Service("web", "hello:1", 6, nil))
				wantNoStarts(t, w, func() { run(t, w, fault(w)) })
			}
		})
	}
}

// The patience of the leader ends.
func TestLongAbsences(t *testing.T) {
	faults := map[string]func(*Cluster){
		"planned stop": func(w *Cluster) { w.StopAgent(0, time.Hour) },
		"all nodes die": func(w *Cluster) {
			w.Reboot(0, time.Hour)
			w.Reboot(1, time.Hour)
		},
		"dies while the manager is unplugged": func(w *Cluster) {
			w.UnplugManagers(25 * time.Second)
			w.Reboot(0, time.Hour)
		},
	}
	for name, fault := range faults {
		w := smallSite(1, 2)
		run(t, w, 10*time.Second)
		fault(w)
		run(t, w, 70*time.Second)
		if got := w.check.nodes["n001"].Status.State; got != v1.NodeDown {
			t.Errorf("%s: state = %s, want Down", name, got)
		}
	}
}

// A planned stop excuses no later silence.
func TestStopIsForgotten(t *testing.T) {
	w := smallSite(1, 2)
	run(t, w, 10*time.Second)
	w.StopAgent(0, time.Second)
	run(t, w, 10*time.Second)
	w.Reboot(0, time.Hour)
	run(t, w, v1.DefaultDownAfter+time.Second)
	if got := w.check.nodes["n001"].Status.State; got != v1.NodeDown {
		t.Errorf("state = %s, want Down", got)
	}
}

// A node that returns from a planned stop writes its status, and its first heartbeat may arrive after that.
func TestReturnFromStop(t *testing.T) {
	for seed := range uint64(20) {
		s := newSite(seed, byApply)
		put(t, s.Cluster, Service("web", "hello:1", 3, nil))
		wantNoStarts(t, s.Cluster, func() { s.StopAgent(0, 15*time.Second+s.upTo(10*time.Second)) })
	}
}
