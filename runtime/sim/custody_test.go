package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// custodyStories take a database through all that can happen to its data. Each calls arm once its cluster exists.
var custodyStories = map[string]func(t *testing.T, arm func(*Cluster)){
	// Only in some orders of events is a copy sealed when the power fails.
	"moves": thereAndBack(1), "moves in another order": thereAndBack(5), "moves in a third order": thereAndBack(7),
	"steps": func(t *testing.T, arm func(*Cluster)) {
		k := newCustodyRun(t, 1, arm)
		v := k.volume()
		n := k.w.byName[v.Status.Node]
		k.backups["restore.db-1"] = -1
		n.machine.Keep("restore.db-1", -1)
		k.replace(n, v1.VolumeOperationSpec{Type: v1.OperationRestore, Node: n.name, Data: "restore.db-1"})
		k.replace(n, v1.VolumeOperationSpec{Type: v1.OperationReset, Node: n.name})

		k.w.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Service", Name: "db"}, Guard: store.Any})
		k.w.mustCommit(store.Op{Verb: store.Delete, Key: v.Key(), Guard: store.Any})
		k.await(func() error { return unless(k.volume() == nil, "the volume is not deleted") })
		k.apply()
		k.rest(func(*v1.Volume) bool { return true })
	},
	"switchover": func(t *testing.T, arm func(*Cluster)) {
		s := newShopWithStandby(t, 2, v1.FailoverManual, "data")
		arm(s.w)
		_, standby := s.pair()
		s.writers.move("data", s.w.nodes[standby].name)
		s.run(time.Minute)
		s.awaitProtection()
		if now, _ := s.pair(); now != standby || s.losses > 0 {
			s.fatalf("the volume is on node %d after %d losses, want node %d and none", now, s.losses, standby)
		}
	},
	"failover": func(t *testing.T, arm func(*Cluster)) {
		s := newShopWithStandby(t, 2, v1.FailoverAutomatic, "data")
		arm(s.w)
		primary, standby := s.pair()
		s.w.Cut(primary, 2*time.Minute)
		s.w.CutMesh(primary, 2*time.Minute)
		s.run(2 * time.Minute)
		s.awaitProtection() // which also looks for the lost rows in kept data
		if now, _ := s.pair(); now != standby || s.losses != 1 {
			s.fatalf("the volume is on node %d after %d losses, want node %d and one", now, s.losses, standby)
		}
	},
}

func thereAndBack(seed uint64) func(*testing.T, func(*Cluster)) {
	return func(t *testing.T, arm func(*Cluster)) {
		k := newCustodyRun(t, seed, arm)
		home := k.volume().Status.Node
		for _, to := range []string{k.otherThan(home), home} {
			k.move("db", to)
			k.rest(func(v *v1.Volume) bool { return v.Status.Node == to })
		}
	}
}

// TestCustodyPowerCuts cuts the power after each action of the custody. No acknowledged write is lost, no volume has
// two writable copies, and each story comes to its end.
func TestCustodyPowerCuts(t *testing.T) {
	t.Parallel()
	for name, story := range custodyStories {
		t.Run(name, func(t *testing.T) {
			calm := tellWithPowerCut(t, story, -1)
			for at := range calm {
				isRoutine := at > 0 && calm[at] == calm[at-1] // as the rounds of a standby
				if !isRoutine {
					t.Run(fmt.Sprint(at), func(t *testing.T) { tellWithPowerCut(t, story, at) })
				}
			}
		})
	}
}

// tellWithPowerCut returns the actions of all nodes.
func tellWithPowerCut(t *testing.T, story func(*testing.T, func(*Cluster)), at int) (actions []string) {
	t.Helper()
	var w *Cluster
	story(t, func(armed *Cluster) {
		w = armed
		for _, n := range w.nodes {
			n.machine.VolumeFault = func(action string) fake.Fault {
				actions = append(actions, n.name+": "+action)
				w.timers.set(w.now, func() { checkOneWritableCopy(w) })
				if len(actions)-1 != at {
					return fake.NoFault
				}
				t.Logf("the power is cut after %s", actions[at])
				return n.cutPowerAfterAction(3 * time.Second)
			}
		}
	})
	for _, n := range w.nodes {
		if err := n.machine.Audit(); err != nil {
			t.Errorf("%s: %v", n.name, err)
		}
	}
	return actions
}

// checkOneWritableCopy does not count a node that a failover has left behind. Its writers get no lease.
func checkOneWritableCopy(w *Cluster) {
	for _, name := range []string{"db", "data"} {
		o, _ := w.store.Get(context.Background(), meta.Key{Kind: "Volume", Name: name})
		v, ok := o.(*v1.Volume)
		if !ok {
			continue
		}
		var writable []string
		for _, n := range w.nodes {
			isFenced := v.Status.Standby.Failover.Turn != 0 && n.name != v.Status.Node
			if n.machine.IsWritable(v1.DataID(v.Metadata.Name, v.Metadata.UID)) && !isFenced {
				writable = append(writable, n.name)
			}
		}
		if len(writable) > 1 {
			w.fail("volume %s is writable on %v", v.Metadata.Name, writable)
		}
	}
}

// custodyRun is a database without a standby, whose writers check what they find.
type custodyRun struct {
	*keeping
	t *testing.T
}

func newCustodyRun(t *testing.T, seed uint64, arm func(*Cluster)) custodyRun {
	t.Helper()
	k := custodyRun{watchKept(New(Config{Seed: seed, Nodes: 2, Lag: 50 * time.Millisecond, StepTime: 200 * time.Millisecond})), t}
	arm(k.w)
	k.apply()
	k.rest(func(*v1.Volume) bool { return true })
	return k
}

func (k custodyRun) otherThan(name string) string {
	return k.w.nodes[slices.IndexFunc(k.w.nodes, func(n *node) bool { return n.name != name })].name
}

func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// await has the database write all the time, until nothing is pending.
func (k custodyRun) await(pending func() error) {
	k.t.Helper()
	for end := k.w.now.Add(5 * time.Minute); ; {
		if err := k.w.Run(500 * time.Millisecond); err != nil {
			k.t.Fatal(err)
		}
		k.alone()
		for _, n := range k.w.nodes {
			n.machine.Write()
		}
		err := pending()
		if err == nil {
			return
		}
		if k.w.now.After(end) {
			k.t.Fatal(err)
		}
	}
}

// rest waits until the database serves again, and only its node has data.
func (k custodyRun) rest(isReached func(*v1.Volume) bool) {
	k.t.Helper()
	k.await(func() error {
		if err := k.settled(); err != nil {
			return err
		}
		v := k.volume()
		_, isLeft := k.w.byName[k.otherThan(v.Status.Node)].machine.VolumeData(v1.DataID("db", v.Metadata.UID))
		return unless(isReached(v) && !isLeft && len(v.Status.Move.Leftovers) == 0, "the volume is not as wanted: %+v", v.Status)
	})
}

// replace carries out an operation, after which a snapshot has the last write from before it.
func (k custodyRun) replace(n *node, spec v1.VolumeOperationSpec) {
	k.t.Helper()
	var last int64
	onReplace := n.machine.OnReplace
	defer func() { n.machine.OnReplace = onReplace }()
	n.machine.OnReplace = func(step v1.VolumeStep) {
		last = k.want
		onReplace(step)
	}
	k.request(spec)
	k.rest(func(*v1.Volume) bool { return true })
	if all := n.machine.SnapshotValues(v1.DataID("db", k.volume().Metadata.UID)); last == 0 || !slices.Contains(all, last) {
		k.t.Fatalf("after a %s the snapshots have the writes %v, want %d", spec.Type, all, last)
	}
}
