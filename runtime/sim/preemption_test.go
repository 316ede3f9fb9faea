package sim

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// newShop returns a cluster whose nodes have room for four tasks of taking.
func newShop(seed uint64, nodes int) *Cluster {
	return New(Config{Seed: seed, Nodes: nodes, Managers: 3, Lag: 200 * time.Millisecond, StepTime: time.Second,
		Capacity: v1.ResourceList{CPU: 4000, Memory: 8 << 30, Pids: 1000}})
}

func taking(priority int, more func(*v1.Service)) func(*v1.Service) {
	return func(s *v1.Service) {
		s.Spec.Priority, s.Spec.Resources.Reservations.CPU = priority, 1000
		if withPort(s); more != nil {
			more(s)
		}
	}
}

func wantReady(t *testing.T, w *Cluster, want map[string]int) {
	t.Helper()
	for name, n := range want {
		if got := w.check.services[name].Status.Ready; got != n {
			t.Fatalf("%s has %d ready tasks, want %d", name, got, n)
		}
	}
}

func wantRest(t *testing.T, w *Cluster) {
	t.Helper()
	before := w.Revision()
	advance(t, w, 5*time.Minute)
	if n := w.Revision() - before; n != 0 {
		t.Errorf("%d commits after the cluster has settled, want none", n)
	}
}

func TestTillSurvivesNodeLoss(t *testing.T) {
	late := func(s *v1.Service) { s.Spec.NodeLoss = &v1.NodeLoss{After: meta.Duration(20 * time.Second)} }
	for seed, more := range []func(*v1.Service){nil, nil, late, late} {
		ads := []string{"ads", "zads"}[seed%2]
		t.Run(fmt.Sprint(ads, seed), func(t *testing.T) {
			w := newShop(uint64(seed), 2)
			put(t, w, Service(ads, "hello:1", 4, taking(0, nil)))
			put(t, w, Service("till", "hello:1", 1, taking(0, more)))
			settle(t, w, time.Minute)
			for i, n := range w.nodes {
				if n.name == w.check.tasks["till-1-1"].Spec.Node {
					w.Cut(i, time.Hour)
				}
			}
			advance(t, w, 90*time.Second)
			wantReady(t, w, map[string]int{ads: 3, "till": 1})
			wantRest(t, w)
		})
	}
}

// The update of ads is under way when it loses all its room, and goes on when it gets that back.
func TestDisplacedUpdateIsNotRolledBack(t *testing.T) {
	w := newShop(1, 1)
	slowly := func(s *v1.Service) {
		s.Spec.Update = &v1.Update{Delay: meta.Duration(20 * time.Second), ProgressDeadline: new(meta.Duration(time.Minute))}
	}
	put(t, w, Service("ads", "hello:1", 3, taking(0, slowly)))
	settle(t, w, time.Minute)
	put(t, w, Service("ads", "hello:2", 3, taking(0, slowly)))
	advance(t, w, 15*time.Second)
	put(t, w, Service("till", "hello:1", 4, taking(10, nil)))
	advance(t, w, 10*time.Minute)
	wantReady(t, w, map[string]int{"ads": 0, "till": 4})
	if r := w.check.services["ads"].Status.Rollout; r.Phase == v1.RolledBack || r.Failed {
		t.Fatalf("rollout = %+v, want it not to fail", r)
	}
	must(t, w.User(store.DeleteOp(w.check.services["till"])))
	settle(t, w, 5*time.Minute)
	if st := w.check.services["ads"].Status; st.Updated != 3 || st.Ready != 3 {
		t.Fatalf("ads has %d updated and %d ready tasks, want 3", st.Updated, st.Ready)
	}
}
