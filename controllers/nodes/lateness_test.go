package nodes

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestLateLeaderLooksTwice(t *testing.T) {
	const s = time.Second
	for name, looks := range map[string][]time.Duration{ // since the last heartbeat; only the last look finds the node Suspect
		"in time": {6 * s},
		"late":    {7 * s, 8 * s, 9 * s},
	} {
		start := time.Unix(1e9, 0)
		n := meta.New[v1.Node]("n1")
		n.Status.State, n.Status.Subnet = v1.NodeReady, "10.0.1.0/24"
		beats := NewHeartbeats(start, nil)
		beats.Beat("n1", start)
		controller := Controller{Liveness: beats}
		contract := controller.Contract()
		for i, after := range append([]time.Duration{0, 3 * s}, looks...) {
			tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{n}, 1), &contract, start.Add(after))
			result, err := controller.Reconcile(t.Context(), tx, "n1")
			ops, _ := tx.Ops()
			if want := i == len(looks)+1; err != nil || (len(ops) > 0) != want || result.After <= 0 {
				t.Errorf("%s, after %s: %d writes, next look in %s, error %v; want Suspect = %t", name, after, len(ops), result.After, err, want)
			}
		}
	}
}

// In a storm of changes the engine rests between two batches, so it looks at a silent node on time.
func TestBusyClusterWaitsForAnotherHeartbeat(t *testing.T) {
	const s, tick = time.Second, 250 * time.Millisecond
	for name, c := range map[string]struct {
		tasksPerTick  int
		heardAgain    time.Duration // since the last heartbeat, like the following; 0 is never
		suspect, down time.Duration
	}{
		"idle, dead":           {suspect: 6 * s, down: 12 * s},
		"a small update, dead": {tasksPerTick: 1, suspect: 6 * s, down: 12 * s},
		"busy, dead":           {tasksPerTick: 10, suspect: 9 * s, down: 12 * s},
		"busy, delayed":        {tasksPerTick: 10, heardAgain: 8 * s},
	} {
		start := time.Unix(1e9, 0)
		now, mem := start, memstore.New()
		n := meta.New[v1.Node]("n1")
		n.Status.State, n.Status.Subnet = v1.NodeReady, "10.0.1.0/24"
		rev, err := mem.Commit(t.Context(), store.CreateOp(n))
		if err != nil {
			t.Fatal(err)
		}
		all, _, _ := mem.List(t.Context())
		commits, beats := mem.Watch(t.Context(), rev), NewHeartbeats(start, nil)
		engine := &control.Engine{Store: mem, Kinds: v1.Kinds, Now: func() time.Time { return now },
			Controllers: []control.Controller{Controller{Liveness: beats}}}
		engine.Load(all, rev)

		reached := map[v1.NodeState]time.Duration{}
		for silent := time.Duration(0); silent <= 13*s; silent += tick {
			now = start.Add(silent)
			beats.Beat("leader", now)
			if silent == 0 || silent == c.heardAgain {
				beats.Beat("n1", now)
			}
			var ops []store.Op
			for i := range c.tasksPerTick {
				ops = append(ops, store.CreateOp(meta.New[v1.Task](fmt.Sprintf("web-%d-%d", i, silent/tick))))
			}
			for ran := true; ran; ops = nil {
				if rev, err = mem.Commit(t.Context(), ops...); err != nil {
					t.Fatal(err)
				}
				for engine.Snapshot().Revision < rev {
					engine.Apply(<-commits)
				}
				if ran, err = engine.Step(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			o, _ := engine.Snapshot().Get(n.Key())
			if state := o.(*v1.Node).Status.State; reached[state] == 0 {
				reached[state] = silent
			}
		}
		if reached[v1.NodeSuspect] != c.suspect || reached[v1.NodeDown] != c.down {
			t.Errorf("%s: Suspect after %s and Down after %s, want %s and %s (0s is never)",
				name, reached[v1.NodeSuspect], reached[v1.NodeDown], c.suspect, c.down)
		}
	}
}
