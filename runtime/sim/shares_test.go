package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// TestShares: what a server has and one task at a time may write is written by no two, on any nodes, whatever is cut off, killed, removed or
// deposed. In the end each such volume that a service wants is written.
func TestShares(t *testing.T) {
	var starts atomic.Int64
	n := lives(t, func(seed uint64) error {
		w := Random(seed)
		err := watchWriters(w).share(3 * time.Minute)
		for _, n := range w.nodes {
			for _, c := range n.machine.Starts {
				starts.Add(int64(c))
			}
		}
		return err
	})
	if n > 1 && starts.Load() < int64(n*5) {
		t.Errorf("only %d tasks were started", starts.Load())
	}
}

var onServers = []string{"nas", "films", "own"}

func (d *writing) share(span time.Duration) error {
	w := d.w
	for _, name := range onServers {
		v := meta.New[v1.Volume](name)
		v.Spec.Driver, v.Spec.Source, v.Spec.PerSlot = v1.DriverNFS, "nas:/"+name, name == "own"
		w.mustCommit(store.Op{Verb: store.Put, Key: v.Key(), Object: v, Guard: store.Any})
	}
	w.chaos = true
	for end := w.now.Add(span); w.now.Before(end); {
		switch {
		case w.chance(400) && w.managers.quorate():
			d.useShares()
		case w.chance(300):
			scenario{w}.managerFault(w.rng.IntN(len(w.managers.all)))
		default:
			d.hurt()
		}
		if err := w.Run(w.upTo(4 * time.Second)); err != nil {
			return err
		}
	}
	w.chaos = false
	w.uncordonAll()
	for end := w.now.Add(10 * time.Minute); ; {
		if err := w.Run(time.Second); err != nil {
			return err
		}
		if err := d.shared(); err == nil || w.now.After(end) {
			return err
		}
	}
}

func (d *writing) useShares() {
	w := d.w
	name := fmt.Sprintf("s%d", w.rng.IntN(3))
	key := meta.Key{Kind: "Service", Name: name}
	switch {
	case w.chance(150):
		w.mustCommit(store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
	case w.chance(300):
		w.setNodeSpec(w.rng.IntN(len(w.nodes)), []v1.NodeSpec{{}, {}, {Unschedulable: true}, gentle, force}[w.rng.IntN(5)])
	case w.chance(150):
		w.removeNode(w.rng.IntN(len(w.nodes)))
	case w.chance(200):
		w.deleteTask()
	default:
		s := Service(name, fmt.Sprintf("hello:%d", 1+w.rng.IntN(3)), 1+w.rng.IntN(2), nil)
		s.Spec.Mounts = []v1.Mount{{Path: "/a", Volume: onServers[w.rng.IntN(3)]}}
		if w.chance(200) {
			s.Spec.Mounts = append(s.Spec.Mounts, v1.Mount{Path: "/b", Volume: "films", ReadOnly: w.chance(500)})
		}
		w.mustCommit(store.Op{Verb: store.Put, Key: key, Object: s, Guard: store.Any})
	}
}

// shared tells which volume is not written although a service wants to.
func (d *writing) shared() error {
	written := map[string]bool{}
	for _, t := range d.w.check.tasks {
		for _, name := range t.Spec.ExclusiveVolumes() {
			if len(t.Spec.SlotVolumes) > 0 && strings.HasPrefix(name, "own-") {
				name = "own"
			}
			written[name] = written[name] || t.Status.Ready && live(t)
		}
	}
	for _, service := range meta.SortedKeys(d.w.check.services) {
		if all := d.w.check.services[service].Spec.Volumes(); len(all) == 1 { // one of several may be another service's
			for name := range all {
				if !written[name] {
					return fmt.Errorf("seed %d: nobody writes volume %s, and service %s wants to", d.w.Seed, name, service)
				}
			}
		}
	}
	return nil
}

// TestRemovedNodeShares: a node that is drained by force is removed at once, while nobody can reach it. Its task goes on until its lease is over,
// and only then another one writes.
func TestRemovedNodeShares(t *testing.T) {
	w := New(Config{Seed: 3, Nodes: 2, Lag: 50 * time.Millisecond, StepTime: time.Second})
	d := watchWriters(w)
	nas := meta.New[v1.Volume]("nas")
	nas.Spec.Driver, nas.Spec.Source = v1.DriverNFS, "nas:/db"
	w.mustCommit(store.Op{Verb: store.Put, Key: nas.Key(), Object: nas, Guard: store.Any})
	put(t, w, Service("db", "hello:1", 1, func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{{Path: "/db", Volume: "nas"}} }))
	settle(t, w, time.Minute)
	at := 0
	if tasksOn(w, "n002") == 1 {
		at = 1
	}
	w.Cut(at, time.Hour)
	w.setNodeSpec(at, force)
	w.removeNode(at)
	if w.check.nodes[w.nodes[at].name] != nil {
		t.Fatal("the node was not removed")
	}
	if err := w.Run(time.Minute); err != nil {
		t.Fatal(err)
	}
	if err := d.shared(); err != nil || tasksOn(w, w.nodes[1-at].name) != 1 {
		t.Errorf("%v; the other node has %d tasks", err, tasksOn(w, w.nodes[1-at].name))
	}
}

func TestTasksFollowAMovedShare(t *testing.T) {
	for _, perSlot := range []bool{false, true} {
		w := New(Config{Seed: 1, Nodes: 2, Lag: 50 * time.Millisecond, StepTime: time.Second})
		watchWriters(w)
		for _, source := range []string{"nas:/db", "successor:/db"} {
			nas := meta.New[v1.Volume]("nas")
			nas.Spec.Driver, nas.Spec.Source, nas.Spec.PerSlot = v1.DriverNFS, source, perSlot
			w.mustCommit(store.Op{Verb: store.Put, Key: nas.Key(), Object: nas, Guard: store.Any})
			put(t, w, Service("db", "hello:1", 1, func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{{Path: "/db", Volume: "nas"}} }))
			mustAll(t, w.Run(10*time.Minute), w.writesNothing(10*time.Minute))
			var sources []string
			for _, task := range w.check.tasks {
				if task.Status.Ready {
					sources = append(sources, task.Spec.Mounts[0].Share.Source)
				}
			}
			if !slices.Equal(sources, []string{source}) {
				t.Errorf("with perSlot %t, the tasks have %q, want %s", perSlot, sources, source)
			}
		}
	}
}
