package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

var (
	ownPath    = v1.Mount{Path: "/data", HostPath: "/srv/data"}
	sharedPath = v1.Mount{Path: "/data", HostPath: "/srv/data", SameOnAllNodes: true}
)

// watchSlots fails the run if a process starts while another one of its slot exists, on any machine.
func watchSlots(w *Cluster) {
	check := func() bool {
		slots := map[string]string{}
		for _, n := range w.nodes {
			for _, name := range n.machine.Names() {
				if s, _ := n.machine.Container(name); s.Phase != host.Running && s.Phase != host.Creating && (s.Phase != host.Stopping || s.PID == 0) {
					continue
				}
				slot := name[:strings.LastIndexByte(name, '-')]
				if other := slots[slot]; other != "" {
					w.fail("%s runs beside %s on %s", other, name, n.name)
				}
				slots[slot] = name
			}
		}
		return false
	}
	for _, n := range w.nodes {
		n.machine.StartFails = check
	}
}

func putVolume(w *Cluster, name string, spec v1.VolumeSpec) {
	v := meta.New[v1.Volume](name)
	v.Spec = spec
	w.mustCommit(store.Op{Verb: store.Put, Key: v.Key(), Object: v, Guard: store.Any})
}

// Whatever replaces a task that writes a host path or a shared volume, it has stopped before its successor starts.
func TestWritersNeverOverlap(t *testing.T) {
	mounts := map[string]v1.Mount{"path": sharedPath, "shared": {Path: "/data", Volume: "shared"}}
	for seed := range uint64(20) {
		w := New(Config{Seed: seed, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: time.Second})
		watchSlots(w)
		for _, n := range w.nodes { // longer than a successor takes to start
			n.machine.Behavior = func(host.Task) fake.Behavior { return fake.Behavior{StopTime: 5 * time.Second} }
		}
		putVolume(w, "shared", v1.VolumeSpec{Access: v1.ManyWriters})
		apply := func(name string, replicas int) {
			put(t, w, Service(name, fmt.Sprintf("hello:%d", 1+w.rng.IntN(3)), replicas, func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{mounts[name]} }))
		}
		for range 40 {
			switch name := []string{"path", "shared"}[w.rng.IntN(2)]; w.rng.IntN(8) {
			case 0:
				w.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Service", Name: name}, Guard: store.Any})
				run(t, w, w.upTo(time.Second))
				apply(name, 2)
			case 1:
				w.deleteTask()
			case 2, 3:
				w.setNodeSpec(w.rng.IntN(3), []v1.NodeSpec{{}, {}, {Unschedulable: true}, gentle, force}[w.rng.IntN(5)])
			default:
				apply(name, w.rng.IntN(3))
			}
			run(t, w, w.upTo(15*time.Second))
		}
		w.uncordonAll()
		apply("path", 2)
		apply("shared", 2)
		settle(t, w, 5*time.Minute)
	}
}

// Writers leave a drained node one at a time, and only if another node has room.
func TestDrainOfWriters(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 2, Lag: 50 * time.Millisecond, StepTime: time.Second})
	watchSlots(w)
	put(t, w, Service("db", "hello:1", 6, func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{sharedPath} }))
	settle(t, w, time.Minute)
	w.check.leastReady = map[string]int{"db": 6}
	w.setNodeSpec(1, v1.NodeSpec{Unschedulable: true})
	run(t, w, time.Second)
	w.setNodeSpec(0, gentle)
	run(t, w, time.Minute)
	w.check.leastReady = map[string]int{"db": 5}
	w.setNodeSpec(1, v1.NodeSpec{})
	run(t, w, 2*time.Minute)
	if n := tasksOn(w, "n002"); n != 6 {
		t.Fatalf("%d of 6 tasks are on the other node", n)
	}
}

// A Compose service that writes a host path runs only on its first node, and says what it waits for.
func TestHostPathStays(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: time.Second})
	watchSlots(w)
	apply := func(image, mode string, replicas int) {
		put(t, w, Service("db", image, replicas, func(s *v1.Service) {
			s.Metadata.Annotate(v1.AnnotationCompose, mode)
			s.Spec.Mounts = []v1.Mount{{Path: "/data", HostPath: "/srv/data"}}
		}))
	}
	stays := func(step, waits string) {
		t.Helper()
		run(t, w, time.Minute)
		said := ""
		for _, x := range w.check.tasks {
			said += v1.TaskProblem(x)
		}
		if n := tasksOn(w, "n002") + tasksOn(w, "n003"); n > 0 || said != waits {
			t.Fatalf("%s: %d tasks on other nodes, and the tasks say %q, want %q", step, n, said, waits)
		}
	}
	run(t, w, 10*time.Second) // among ready nodes the first is chosen
	apply("hello:1", v1.ComposeStandalone, 1)
	stays("first", "")
	w.setNodeSpec(0, gentle)
	stays("drained", "its host path is on node n001, which is drained")
	apply("hello:1", v1.ComposeStandalone, 0)
	stays("scaled to 0", "")
	apply("hello:2", "", 1)
	stays("applied without Compose", "its host path is on node n001, which is drained")
	w.setNodeSpec(0, v1.NodeSpec{})
	stays("uncordoned", "")
	w.Cut(0, 90*time.Second)
	stays("down", "")
	settle(t, w, 2*time.Minute)
	apply("hello:2", v1.ComposeSwarm, 1)
	w.Cut(0, 90*time.Second)
	stays("written for a swarm, and down", "")
	settle(t, w, 2*time.Minute)
	w.setNodeSpec(0, gentle)
	stays("written for a swarm, and drained", "its host path is on node n001, which is drained")
}

// Of several replicas only one writes a SingleWriter volume. Those that wait for their turn do not hold up an update, also if all of
// them wrote while the volume allowed that.
func TestReplicasOfASingleWriter(t *testing.T) {
	remote := v1.VolumeSpec{Driver: v1.DriverNFS, Source: "nas:/db"}
	for name, c := range map[string]struct {
		spec   v1.VolumeSpec
		access []v1.VolumeAccess
	}{
		"local":            {v1.VolumeSpec{}, []v1.VolumeAccess{v1.SingleWriter}},
		"remote":           {remote, []v1.VolumeAccess{v1.SingleWriter}},
		"had many writers": {remote, []v1.VolumeAccess{v1.ManyWriters, v1.ManyReaders, v1.SingleWriter}},
	} {
		t.Run(name, func(t *testing.T) {
			w := New(Config{Seed: 1, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: time.Second})
			mount := func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "db"}} }
			put(t, w, Service("db", "hello:1", 3, mount))
			for _, c.spec.Access = range c.access {
				putVolume(w, "db", c.spec)
				run(t, w, time.Minute)
			}
			put(t, w, Service("db", "hello:2", 3, mount))
			run(t, w, 3*time.Minute)
			if st := w.check.services["db"].Status; st.Updated != 3 || st.Ready != 1 || st.Rollout.Phase != v1.RolloutComplete {
				t.Fatalf("%d updated, %d ready, rollout %+v; want 3, 1 and Complete", st.Updated, st.Ready, st.Rollout)
			}
		})
	}
}
