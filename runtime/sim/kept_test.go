package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// keeping follows the data of one volume through deletions, moves and restores.
type keeping struct {
	*writing
	want                  int64 // what the next task has to find
	backups               map[string]int64
	operations, deletions int
	writes                int
}

// TestKeptData deletes and applies a volume, and moves, restores and resets it, while nodes fail. A task always finds the last write,
// or what an operation has put there, and in the end every operation has ended and the service runs.
func TestKeptData(t *testing.T) {
	from, to := seeds(t)
	deletions, writes := 0, 0
	for seed := from; seed < to; seed++ {
		k := watchKept(Random(seed))
		if err := k.live(2 * time.Minute); err != nil {
			t.Fatalf("%v\nagain: SEED=%d go test ./runtime/sim -run TestKeptData", err, seed)
		}
		deletions, writes = deletions+k.deletions, writes+k.writes
	}
	if n := int(to - from); n > 1 && (deletions < n/2 || writes < 2*n) {
		t.Errorf("the volume was deleted only %d times, and written %d times", deletions, writes)
	}
}

func watchKept(w *Cluster) *keeping {
	k := &keeping{writing: watchWriters(w), backups: map[string]int64{}}
	for _, n := range w.nodes {
		n.machine.OnWrite = func(volume string, found int64) int64 {
			if found != k.want {
				w.fail("a task on %s finds write %d in %s, and the last one was %d", n.name, found, volume, k.want)
			}
			k.writes++
			k.want = int64(k.writes)
			return k.want
		}
		n.machine.OnReplace = func(step v1.VolumeStep) {
			if step.Action != v1.ActionAdopt {
				k.want = k.backups[step.Data]
			}
		}
	}
	return k
}

func (k *keeping) live(span time.Duration) error {
	w := k.w
	k.apply()
	w.chaos = true
	for end := w.now.Add(span); w.now.Before(end); {
		if w.chance(750) && w.managers.quorate() {
			k.act()
		} else {
			k.hurt()
		}
		if err := w.Run(w.upTo(5 * time.Second)); err != nil {
			return err
		}
	}
	w.chaos = false
	for end := w.now.Add(10 * time.Minute); ; {
		if err := w.Run(5 * time.Second); err != nil {
			return err
		}
		if w.managers.quorate() {
			k.apply()
		}
		if err := k.settled(); err == nil || w.now.After(end) {
			return err
		}
	}
}

func (k *keeping) volume() *v1.Volume {
	o, _ := k.w.store.Get(context.Background(), meta.Key{Kind: "Volume", Name: "db"})
	v, _ := o.(*v1.Volume)
	return v
}

// apply applies a manifest that names no node.
func (k *keeping) apply() {
	if v := k.volume(); v != nil && !v.Metadata.Deleted.IsZero() {
		return
	}
	s, v := Service("db", "hello:1", 1, nil), meta.New[v1.Volume]("db")
	s.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "db"}}
	for _, o := range []meta.Object{v, s} {
		k.w.mustCommit(store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	}
}

func (k *keeping) act() {
	w, v := k.w, k.volume()
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch {
	case v == nil || w.chance(150):
		k.apply()
	case !v.Metadata.Deleted.IsZero():
	case w.chance(300):
		k.deletions++
		w.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Service", Name: "db"}, Guard: store.Any})
		w.mustCommit(store.Op{Verb: store.Delete, Key: v.Key(), Guard: store.Any})
	case w.chance(400):
		k.request(v1.VolumeOperationSpec{Type: v1.OperationMove, Node: n.name})
	case w.chance(200):
		k.request(v1.VolumeOperationSpec{Type: v1.OperationBackup, StopTasks: true}) // whose client dies
	case !v.Status.Made: // a reset would leave kept data behind, and the next volume would wait for somebody to choose
	case w.chance(300):
		k.request(v1.VolumeOperationSpec{Type: v1.OperationReset, Node: v.Status.Node})
	default:
		id := v1.DataID("restore.db", int64(k.operations))
		k.backups[id] = int64(-1 - k.operations)
		w.byName[v.Status.Node].machine.Keep(id, k.backups[id])
		k.request(v1.VolumeOperationSpec{Type: v1.OperationRestore, Node: v.Status.Node, Data: id})
	}
}

func (k *keeping) request(spec v1.VolumeOperationSpec) {
	op := meta.New[v1.VolumeOperation](fmt.Sprintf("op-%d", k.operations))
	op.Spec, k.operations = spec, k.operations+1
	op.Spec.Volume = "db"
	k.w.mustCommit(store.CreateOp(op))
}

// settled returns what is still going on.
func (k *keeping) settled() error {
	for i := range k.operations {
		o, err := k.w.store.Get(context.Background(), meta.Key{Kind: "VolumeOperation", Name: fmt.Sprintf("op-%d", i)})
		if op, ok := o.(*v1.VolumeOperation); err == nil && ok && !op.Status.Phase.Terminal() {
			return fmt.Errorf("seed %d: an operation does not end: %+v %+v", k.w.Seed, op.Spec, op.Status)
		}
	}
	if v := k.volume(); v == nil || !v.Metadata.Deleted.IsZero() || v.Status.Step.Turn != 0 || v.Status.Move.To != "" || !v.Status.Made {
		return fmt.Errorf("seed %d: the volume is not at rest: %+v", k.w.Seed, v)
	}
	return k.served()
}
