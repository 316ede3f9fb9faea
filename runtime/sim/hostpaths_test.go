package sim

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func allowHostPaths(t *testing.T, w *Cluster, node int, paths ...string) {
	w.nodes[node].equip = func(a *equipment) { a.Node.HostPaths = paths }
	w.RestartAgent(node, time.Second)
	run(t, w, 5*time.Second)
}

func newClusterWithoutHostPaths(t *testing.T) *Cluster {
	w := New(Config{Seed: 1, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: time.Second})
	run(t, w, 5*time.Second)
	for i := range w.nodes {
		allowHostPaths(t, w, i)
	}
	return w
}

func readsMedia(s *v1.Service) {
	s.Spec.Mounts = []v1.Mount{{Path: "/media", HostPath: "/srv/media", ReadOnly: true}}
}

func TestTasksFollowAllowedHostPaths(t *testing.T) {
	w := newClusterWithoutHostPaths(t)
	put(t, w, Service("web", "hello:1", 2, readsMedia))
	run(t, w, time.Minute)
	if task := w.check.tasks["web-1-1"]; !health.LacksHostPath(task) {
		t.Fatalf("the task is on node %q with %v, want it to wait for its path", task.Spec.Node, task.Status.Pending)
	}
	allowHostPaths(t, w, 2, "/srv")
	settle(t, w, time.Minute)

	// An update waits for the only node that can take it.
	w.Cut(2, 20*time.Minute)
	run(t, w, 2*time.Minute)
	put(t, w, Service("web", "hello:2", 2, readsMedia))
	run(t, w, 25*time.Minute)
	if r := w.check.services["web"].Status.Rollout; r.Phase != v1.RolloutComplete || tasksOn(w, "n003") != 2 {
		t.Errorf("%d of 2 tasks are on the node that allows the path; rollout: %+v", tasksOn(w, "n003"), r)
	}
}

func TestUpdateMovesToAllowedHostPath(t *testing.T) {
	for name, change := range map[string]func(*v1.Service){
		"reader":    readsMedia,
		"writer":    func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{ownPath} },
		"StopFirst": func(s *v1.Service) { readsMedia(s); s.Spec.Update = &v1.Update{Order: v1.StopFirst} },
	} {
		w := newClusterWithoutHostPaths(t)
		allowHostPaths(t, w, 2, "/srv")
		put(t, w, Service("web", "hello:1", 2, func(*v1.Service) {}))
		run(t, w, time.Minute)
		put(t, w, Service("web", "hello:1", 2, change))
		run(t, w, 3*time.Minute)
		if r := w.check.services["web"].Status.Rollout; r.Phase != v1.RolloutComplete || tasksOn(w, "n003") != 2 {
			t.Errorf("%s: %d of 2 tasks have moved; rollout: %+v", name, tasksOn(w, "n003"), r)
		}
	}
}

func TestUpdateToRefusedHostPathStopsNothing(t *testing.T) {
	w := newClusterWithoutHostPaths(t)
	put(t, w, Service("web", "hello:1", 1, func(*v1.Service) {}))
	run(t, w, time.Minute)
	put(t, w, Service("web", "hello:1", 1, func(s *v1.Service) {
		readsMedia(s)
		s.Spec.Update = &v1.Update{Order: v1.StopFirst}
	}))
	w.check.leastReady = map[string]int{"web": 1}
	run(t, w, 15*time.Minute)
	if st := w.check.services["web"].Status; !st.Rollout.Failed || st.Ready != 1 {
		t.Errorf("%d tasks are ready, and the rollout is %+v; want it failed", st.Ready, st.Rollout)
	}
}
