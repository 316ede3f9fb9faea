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

// TestUpdateWithMoreReplicasFails checks that a missing image is rolled back although the new slots wait for its digest.
func TestUpdateWithMoreReplicasFails(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 2, Lag: 100 * time.Millisecond, StepTime: 300 * time.Millisecond})
	for _, n := range w.nodes {
		n.machine.Behavior = func(x host.Task) fake.Behavior { return fake.Behavior{NoImage: x.Template.Image == "hello:2"} }
	}
	web := Service("web", "hello:1", 2, func(s *v1.Service) {
		s.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
	})
	if err := w.apply(web, "hello:1", time.Minute); err != nil {
		t.Fatal(err)
	}
	web.Spec.Replicas = new(5)
	if err := w.apply(web, "hello:2", 0); err != nil {
		t.Fatal(err)
	}
	if err := w.Run(15 * time.Minute); err != nil {
		t.Fatal(err)
	}
	if st := w.check.services["web"].Status; st.Rollout == nil || st.Rollout.Phase != v1.RolledBack || st.Ready != 5 {
		t.Errorf("%d tasks are ready, want 5 after a rollback: %+v", st.Ready, st.Rollout)
	}
}
