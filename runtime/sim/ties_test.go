package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// onlyProcess returns the single running task of a cluster, and the index of its node.
func onlyProcess(t *testing.T, w *Cluster) (task string, on int) {
	t.Helper()
	var all []string
	for i, n := range w.nodes {
		for _, name := range n.machine.Running() {
			all, on = append(all, name), i
		}
	}
	if len(all) != 1 {
		t.Fatalf("the running tasks are %v, want one", all)
	}
	return all[0], on
}

func deleteObject(t *testing.T, w *Cluster, kind, name string) {
	t.Helper()
	if err := w.User(store.Op{Verb: store.Delete, Key: meta.Key{Kind: kind, Name: name}, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
}

// Whatever stops a task, the next one finds what it has saved at its stop signal, and the service keeps running.
func TestFilesSavedAtStopReachSuccessor(t *testing.T) {
	till := func(image string, replicas int, constraints ...string) *v1.Service {
		return Service("till", image, replicas, func(s *v1.Service) {
			writableConfig(s)
			s.Spec.Placement.Constraints = constraints
		})
	}
	// Without a home, the next task would go to another node.
	whileCordoned := func(t *testing.T, w *Cluster, home int) {
		run(t, w, time.Minute)
		w.setNodeSpec(home, v1.NodeSpec{Unschedulable: true})
		put(t, w, till("hello:1", 1))
		run(t, w, time.Minute)
		w.setNodeSpec(home, v1.NodeSpec{})
	}
	for name, cause := range map[string]func(t *testing.T, w *Cluster, home int){
		"update": func(t *testing.T, w *Cluster, _ int) { put(t, w, till("hello:2", 1)) },
		"drain":  func(_ *testing.T, w *Cluster, home int) { w.setNodeSpec(home, gentle) },
		"update on a cordoned node": func(t *testing.T, w *Cluster, home int) {
			w.setNodeSpec(home, v1.NodeSpec{Unschedulable: true})
			put(t, w, till("hello:2", 1))
		},
		"forced drain": func(t *testing.T, w *Cluster, home int) {
			w.setNodeSpec(home, v1.NodeSpec{Unschedulable: true, Drain: v1.DrainForce})
			run(t, w, time.Minute)
			w.setNodeSpec(home, v1.NodeSpec{})
		},
		"constraint": func(t *testing.T, w *Cluster, home int) {
			put(t, w, till("hello:1", 1, "node.name != "+w.nodes[home].name))
		},
		"deleted task": func(t *testing.T, w *Cluster, _ int) { deleteObject(t, w, "Task", "till-1-1") },
		"no replicas": func(t *testing.T, w *Cluster, home int) {
			put(t, w, till("hello:1", 0))
			whileCordoned(t, w, home)
		},
		"deleted service": func(t *testing.T, w *Cluster, home int) {
			deleteObject(t, w, "Service", "till")
			whileCordoned(t, w, home)
		},
	} {
		for seed := range uint64(2) {
			t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
				w := New(Config{Seed: seed, Nodes: 3, Lag: 200 * time.Millisecond, StepTime: time.Second})
				for _, n := range w.nodes {
					n.machine.Behavior = func(host.Task) fake.Behavior {
						return fake.Behavior{StopTime: 3 * time.Second, SavesAtStop: true}
					}
				}
				putConfig(t, w)
				put(t, w, till("hello:1", 1))
				run(t, w, time.Minute)
				_, home := onlyProcess(t, w)
				cause(t, w, home)
				run(t, w, 3*time.Minute)
				task, on := onlyProcess(t, w)
				m := w.nodes[on].machine
				if found := m.FoundFiles(task); found != 1 || m.SavedFiles("till", 1) != 1 {
					t.Errorf("%s on node %d found version %d of the files on node %d, want 1", task, on, found, home)
				}
			})
		}
	}
}

func putConfig(t *testing.T, w *Cluster) {
	t.Helper()
	c := meta.New[v1.Config]("a")
	c.Spec.Data = map[string]string{"app.conf": "1"}
	if err := w.User(store.Op{Verb: store.Put, Key: c.Key(), Object: c, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
}

func TestUnchangedFilesLetDrainFinish(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 2, Lag: 200 * time.Millisecond, StepTime: time.Second})
	putConfig(t, w)
	put(t, w, Service("web", "hello:1", 1, writableConfig))
	run(t, w, time.Minute)
	_, first := onlyProcess(t, w)
	w.setNodeSpec(first, gentle)
	run(t, w, time.Minute)
	if task, on := onlyProcess(t, w); on == first {
		t.Errorf("%s is still on the drained node", task)
	}
}

// A service has the same host name and LAN address on whichever node its volume is.
func TestIdentityFollowsVolume(t *testing.T) {
	for name, identity := range map[string]func(*v1.ServiceSpec){
		"node's host name": func(s *v1.ServiceSpec) { s.HostNetwork, s.Hostname = true, "{{.Node.Hostname}}" },
		"node's name":      func(s *v1.ServiceSpec) { s.Hostname = "mq{{.Task.Slot}}-{{.Node.Name}}" },
		"host's network":   func(s *v1.ServiceSpec) { s.HostNetwork = true },
		"LAN address": func(s *v1.ServiceSpec) {
			s.Hostname, s.LAN = "mq", []v1.LANInterface{{Address: "192.168.1.50/24"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := New(Config{Seed: 1, Nodes: 2, Managers: 3, Lag: 200 * time.Millisecond, StepTime: time.Second})
			w.Configure(func(c *v1.ClusterSpec) { c.Allow = []v1.Permission{v1.AllowHostNetwork} })
			v := meta.New[v1.Volume]("data")
			v.Spec.Standby = v1.VolumeStandby{Every: meta.Duration(10 * time.Second), Failover: v1.FailoverAutomatic,
				MaxLoss: meta.Duration(time.Minute)}
			if err := w.User(store.Op{Verb: store.Put, Key: v.Key(), Object: v, Guard: store.Any}); err != nil {
				t.Fatal(err)
			}
			broker := func() *v1.Service {
				return Service("mq", "hello:1", 1, func(s *v1.Service) {
					s.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "data"}}
					identity(&s.Spec)
				})
			}
			put(t, w, broker())
			var names []string
			awaitOn := func(want int) {
				t.Helper()
				run(t, w, 3*time.Minute)
				task, on := onlyProcess(t, w)
				if on != want {
					t.Fatalf("after %v, %s is on node %d", names, task, on)
				}
				names = append(names, w.nodes[on].machine.Hostname(task))
			}
			run(t, w, time.Minute)
			_, first := onlyProcess(t, w)
			awaitOn(first)

			w.setNodeSpec(first, gentle)
			awaitOn(1 - first)
			w.setNodeSpec(first, v1.NodeSpec{})

			deleteObject(t, w, "Service", "mq")
			run(t, w, time.Minute)
			put(t, w, broker())
			awaitOn(1 - first)

			w.Reboot(1-first, time.Hour)
			awaitOn(first)
			if len(slices.Compact(slices.Clone(names))) != 1 {
				t.Errorf("the host names at first, after a move, a deletion and a failover are %v", names)
			}
		})
	}
}
