package sim

import (
	"slices"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

var writableConfig = mounting(v1.Mount{Path: "/etc/app", Config: "a", Writable: true})

// A replica that has changed its files never runs twice, and never without them.
func TestChangedFilesKeepReplica(t *testing.T) {
	s := newSite(1, byApply)
	starts := allowOneProcess(s.Cluster)
	for _, n := range s.nodes {
		n.machine.Behavior = func(host.Task) fake.Behavior {
			return fake.Behavior{StopTime: 8 * time.Second, ChangesFiles: true}
		}
	}
	s.mustSubmit(t, Service("cups", "hello:1", 1, writableConfig))
	s.mustSubmit(t, Service("cups", "hello:2", 1, writableConfig))
	home := (*starts)[0]
	cut := func() { s.Cut(slices.Index(s.nodes, s.byName[home]), 3*time.Minute) }
	cut()
	run(t, s.Cluster, 5*time.Minute)
	s.mustSubmit(t)
	cut()
	run(t, s.Cluster, time.Minute)
	s.mustSubmit(t, Service("cups", "hello:2", 1, writableConfig))
	run(t, s.Cluster, 4*time.Minute)
	if want := []string{home, home, home}; !slices.Equal(*starts, want) {
		t.Errorf("starts = %v, want %v", *starts, want)
	}
}

func TestUnchangedFilesLeaveReplicaFree(t *testing.T) {
	s := newSite(1, byApply)
	s.mustSubmit(t, Service("web", "hello:1", 1, writableConfig))
	s.mustSubmit(t, Service("web", "hello:2", 1, writableConfig))
	node := s.tasksOf("web")[0].Spec.Node
	s.Cut(slices.Index(s.nodes, s.byName[node]), 10*time.Minute)
	run(t, s.Cluster, 3*time.Minute)
	if !slices.ContainsFunc(s.tasksOf("web"), func(t *v1.Task) bool { return t.Status.Ready && t.Spec.Node != node }) {
		t.Errorf("no task has taken over from %s", node)
	}
}
