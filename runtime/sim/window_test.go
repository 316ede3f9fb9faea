package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

func everywhere(s *v1.Service) { s.Spec.Mode, s.Spec.Replicas = v1.Global, nil }

func stoppingFirst(s *v1.Service) { s.Spec.Update = &v1.Update{Order: v1.StopFirst} }

// A node that was cut off for all of a window catches up when it is back, since the other nodes have switched.
func TestReturningNodeFinishesRelease(t *testing.T) {
	for name, change := range map[string]func(*v1.Service){
		"global": everywhere,
		"locked": func(s *v1.Service) { everywhere(s); stoppingFirst(s); withLock(s) },
		"pinned": func(s *v1.Service) { s.Spec.Placement.Constraints = []string{"node.name == n003"} },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(1, byGit)
			ship := func(image string) {
				must(t, s.submit([]meta.Object{Service("till", image, 1, change)}, nil))
			}
			ship("till:1")
			must(t, s.Run(15*time.Minute))
			old := sale{T: t, on: s.nodes[2]}
			for _, task := range s.tasksOf("till") {
				if task.Spec.Node == old.on.name {
					old.task = task.Metadata.Name
				}
			}
			s.addWindow(2*time.Minute, 10*time.Minute)
			s.Cut(2, 30*time.Minute)
			ship("till:2")
			must(t, s.Run(25*time.Minute))
			old.wantRunning(true)
			s.managers.ReplaceLeader()
			must(t, s.Run(10*time.Minute), s.reports(v1.SourceApplied, true)())
			old.wantRunning(false)
		})
	}
}

func TestDeletedTaskStopsFirst(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 2, Lag: 50 * time.Millisecond, StepTime: time.Second})
	for _, n := range w.nodes {
		n.machine.Behavior = func(host.Task) fake.Behavior { return fake.Behavior{StopTime: 8 * time.Second} }
	}
	put(t, w, Service("till", "hello:1", 1, stoppingFirst))
	advance(t, w, time.Minute)
	w.check.writer = nil
	_, err := w.sets(w.store).Admit(w.store).Commit(t.Context(), store.DeleteOp(w.check.tasks["till-1-1"]))
	must(t, err)
	w.publish()
	wantReady := func(after time.Duration, want int) {
		t.Helper()
		advance(t, w, after)
		if got := w.check.services["till"].Status.Ready; got != want {
			t.Fatalf("%d successors are ready, want %d", got, want)
		}
	}
	wantReady(7*time.Second, 0)
	wantReady(time.Minute, 1)
}
