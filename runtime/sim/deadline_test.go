package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// TestInitContainersHaveTime: an update goes on while one init container after the other ends, however long all take together, and fails when
// one does not end.
func TestInitContainersHaveTime(t *testing.T) {
	for _, c := range []struct {
		lives time.Duration
		phase v1.RolloutPhase
	}{{40 * time.Second, v1.RolloutComplete}, {90 * time.Second, v1.RolledBack}} {
		w := New(Config{Seed: 1, Nodes: 1, Lag: 100 * time.Millisecond, StepTime: 300 * time.Millisecond})
		w.nodes[0].machine.Behavior = func(x host.Task) fake.Behavior {
			if x.Within != "" {
				return fake.Behavior{Lives: c.lives}
			}
			return fake.Behavior{}
		}
		web := Service("web", "hello:1", 2, func(s *v1.Service) {
			s.Spec.Readiness, s.Spec.Update = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}, &v1.Update{ProgressDeadline: new(meta.Duration(time.Minute))}
		})
		if err := w.apply(web, "hello:1", time.Minute); err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			web.Spec.InitContainers = append(web.Spec.InitContainers, v1.Container{Name: fmt.Sprint("i", i), Args: []string{"x"}})
		}
		if err := w.apply(web, "hello:2", 0); err != nil {
			t.Fatal(err)
		}
		if err := w.Run(6 * time.Minute); err != nil {
			t.Fatal(err)
		}
		r := w.check.services["web"].Status.Rollout
		if r == nil || r.Phase != c.phase || strings.Contains(r.Message, "init container i0; if tasks need more time") != (c.phase == v1.RolledBack) {
			t.Errorf("init containers that take %s each: %+v", c.lives, r)
		}
	}
}

// TestInitContainersHaveTimeAgain: where the machine was off, or the node is lost, init containers run once more, and have as much time as before.
func TestInitContainersHaveTimeAgain(t *testing.T) {
	for name, happens := range map[string]func(w *Cluster, node int){
		"reboot":    func(w *Cluster, node int) { w.Reboot(node, 5*time.Second) },
		"lost node": func(w *Cluster, node int) { w.Cut(node, time.Hour) },
	} {
		w := New(Config{Seed: 1, Nodes: 2, Lag: 100 * time.Millisecond, StepTime: 300 * time.Millisecond})
		for _, n := range w.nodes {
			n.machine.Behavior = func(x host.Task) fake.Behavior {
				if x.Within != "" {
					return fake.Behavior{Lives: 40 * time.Second}
				}
				return fake.Behavior{}
			}
		}
		web := Service("web", "hello:1", 1, func(s *v1.Service) {
			s.Spec.Readiness, s.Spec.Update = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}, &v1.Update{ProgressDeadline: new(meta.Duration(time.Minute))}
		})
		if err := w.apply(web, "hello:1", time.Minute); err != nil {
			t.Fatal(err)
		}
		web.Spec.InitContainers = []v1.Container{{Name: "a", Args: []string{"x"}}, {Name: "b", Args: []string{"x"}}, {Name: "c", Args: []string{"x"}}}
		if err := w.apply(web, "hello:2", 0); err != nil {
			t.Fatal(err)
		}
		if err := w.Run(110 * time.Second); err != nil {
			t.Fatal(err)
		}
		for _, x := range w.check.tasks {
			if x.Spec.Image != "hello:2" {
				continue
			}
			if x.Status.Initialized != 2 {
				t.Fatalf("%s: %d init containers have ended before, want 2", name, x.Status.Initialized)
			}
			happens(w, slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == x.Spec.Node }))
		}
		if err := w.Run(6 * time.Minute); err != nil {
			t.Fatal(err)
		}
		if r := w.check.services["web"].Status.Rollout; r == nil || r.Phase != v1.RolloutComplete {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// startUpdate updates two replicas to an image that behaves as given, and sets their number.
func startUpdate(t *testing.T, replicas int, next fake.Behavior) *Cluster {
	t.Helper()
	w := New(Config{Seed: 1, Nodes: 1, Lag: 100 * time.Millisecond, StepTime: 300 * time.Millisecond})
	w.nodes[0].machine.Behavior = func(x host.Task) fake.Behavior {
		if x.Template.Image == "hello:2" {
			return next
		}
		return fake.Behavior{}
	}
	web := Service("web", "hello:1", 2, func(s *v1.Service) {
		s.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
	})
	if err := w.apply(web, "hello:1", time.Minute); err != nil {
		t.Fatal(err)
	}
	web.Spec.Replicas = &replicas
	if err := w.apply(web, "hello:2", 0); err != nil {
		t.Fatal(err)
	}
	return w
}

func expectRolloutAfter(t *testing.T, w *Cluster, d time.Duration, want v1.RolloutPhase) {
	t.Helper()
	if err := w.Run(d); err != nil {
		t.Fatal(err)
	}
	if st := w.check.services["web"].Status; st.Rollout == nil || st.Rollout.Phase != want {
		t.Fatalf("the rollout of %d replicas is %+v, want %s", st.Desired, st.Rollout, want)
	}
}

// TestUpdateWithMoreReplicasFails checks that a missing image is rolled back although the new slots wait for its digest.
func TestUpdateWithMoreReplicasFails(t *testing.T) {
	w := startUpdate(t, 5, fake.Behavior{NoImage: true})
	expectRolloutAfter(t, w, 15*time.Minute, v1.RolledBack)
	if ready := w.check.services["web"].Status.Ready; ready != 5 {
		t.Errorf("%d tasks are ready, want 5", ready)
	}
}

func TestDeadlineExcludesPull(t *testing.T) {
	for _, replicas := range []int{2, 5} {
		w := startUpdate(t, replicas, fake.Behavior{PullTime: time.Hour, NoImage: true})
		expectRolloutAfter(t, w, time.Hour+9*time.Minute, v1.RolloutProgressing)
		expectRolloutAfter(t, w, 2*time.Minute, v1.RolledBack)
	}
}

func TestDeadlineExcludesPause(t *testing.T) {
	for _, replicas := range []int{2, 5} {
		w := startUpdate(t, replicas, fake.Behavior{NoImage: true})
		setPaused := func(value string) {
			web := w.check.services["web"].Clone().(*v1.Service)
			web.Metadata.Annotate(v1.AnnotationPaused, value)
			w.mustCommit(store.Op{Verb: store.Put, Key: web.Key(), Object: web, Guard: store.Any})
		}
		expectRolloutAfter(t, w, time.Minute, v1.RolloutProgressing)
		setPaused("true")
		expectRolloutAfter(t, w, 15*time.Minute, v1.RolloutPaused)
		setPaused("false")
		expectRolloutAfter(t, w, 8*time.Minute, v1.RolloutProgressing)
		expectRolloutAfter(t, w, 3*time.Minute, v1.RolledBack)
	}
}
