package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// TestWitnessOfShortages gives the shop neighbours and releases that leak or flood. Every fourth shop has the usual
// bugs and faults, too.
func TestWitnessOfShortages(t *testing.T) {
	each(t, func(seed uint64) error {
		d := newShopDay(seed)
		d.scarce, d.calm = true, seed/6%4 != 3
		d.scarcity.onlyNeighbours = d.calm
		return d.live((*shopDay).badNeighbour).verdict()
	})
}

// neighbour is a service outside of the shop's set that takes too much.
type neighbour struct {
	what     string
	use      fake.Use
	priority int
	volume   bool
}

var (
	slowLeak = neighbour{what: "leaks slowly", use: fake.Use{Memory: 20 * mebibyte, Leak: 2 * mebibyte}}
	fastLeak = neighbour{what: "leaks fast", use: fake.Use{Memory: 20 * mebibyte, Leak: 50 * mebibyte}}
	burst    = neighbour{what: "takes all memory at once",
		use: fake.Use{Memory: 20 * mebibyte, Calm: 15 * time.Second, Burst: memorySize}}
	flood = neighbour{what: "floods its volume", use: fake.Use{Memory: 20 * mebibyte, Writes: 60 * mebibyte}, volume: true}

	badNeighbours = []neighbour{slowLeak, fastLeak, burst, flood}
)

// moveIn starts a neighbour on a node, and returns the name of its service.
func (w *witness) moveIn(n *node, x neighbour) string {
	name := fmt.Sprint("neighbour", len(w.neighbours)+1)
	w.neighbours[name] = x.use
	w.tell("%s on %s %s, with priority %d", name, n.name, x.what, x.priority)
	s := Service(name, "neighbour:1", 1, nil)
	s.Spec.Priority, s.Spec.Placement.Constraints = x.priority, []string{"node.name == " + n.name}
	if x.volume {
		s.Spec.Mounts = []v1.Mount{{Volume: name, Path: "/data"}}
		w.mustCommit(store.CreateOp(volumeOf(name, v1.VolumeSpec{Node: n.name})))
	}
	w.mustCommit(store.CreateOp(s))
	return name
}

// moveOut is the operator, who deletes a neighbour and frees the disk.
func (w *witness) moveOut(n *node, name string) {
	w.tell("%s is deleted", name)
	w.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: v1.ServiceKind.Name, Name: name}, Guard: store.Any})
	n.machine.DeleteFiles()
	n.wake()
}

// badNeighbour mostly moves in beside the database. It outranks the others only if the database outranks it.
func (d *shopDay) badNeighbour() {
	n, x := d.byName[d.homes["db"]], badNeighbours[d.rng.IntN(len(badNeighbours))]
	if n == nil || d.chance(300) {
		n = d.nodes[d.rng.IntN(len(d.nodes))]
	}
	if !x.volume {
		x.priority = d.wanted["db"].priority/2 - d.rng.IntN(2)
	}
	name := d.moveIn(n, x)
	d.timers.set(d.now.Add(d.faultTime(15*time.Minute)), func() { d.moveOut(n, name) })
	switch {
	case !d.calm:
		d.fault()
	case d.chance(300):
		length := d.faultTime(4 * time.Minute)
		d.tell("all managers are down for %s", length)
		d.managers.KillAll(length)
	}
}

// crowdedShop returns a witness of a shop that runs on one node, and its applications.
func crowdedShop(t *testing.T, way string) (w *witness, n *node, db, till app) {
	t.Helper()
	onFirst := func(s *v1.Service) { s.Spec.Placement.Constraints = []string{"node.name == n001"} }
	db = app{name: "db", version: 1, volume: true, writes: databaseWrites, change: onFirst}
	till = app{name: "till", version: 1, change: onFirst}
	w = witnessing(t, 1, way, db, till)
	w.scarcity.onlyNeighbours = true
	return w, w.nodes[0], db, till
}

// onlyEnded returns an error unless processes of this service have ended in a shortage, and no others.
func (w *witness) onlyEnded(service string) error {
	if ends := w.scarcity.ends; len(ends) != 1 || ends[service] == 0 {
		return fmt.Errorf("ended in a shortage: %v, want only %s", ends, service)
	}
	return nil
}

// The node stops a bad neighbour before the kernel has to, whether or not it reaches the store.
func TestBadNeighbourIsStopped(t *testing.T) {
	for _, x := range badNeighbours {
		for _, storeAway := range []time.Duration{0, 15 * time.Minute} {
			t.Run(fmt.Sprint(x.what, ", store away for ", storeAway), func(t *testing.T) {
				w, n, _, _ := crowdedShop(t, byGit)
				name := w.moveIn(n, x)
				must(t, w.Run(8*time.Second))
				if storeAway > 0 {
					w.managers.KillAll(storeAway)
				}
				if x.use.Burst == 0 {
					n.machine.OnStarve = func(task string, lacks v1.SharedResource) { t.Errorf("%s lacks %s", task, lacks) }
				}
				must(t, w.Run(20*time.Minute), w.verdict(), w.onlyEnded(name), w.serving("db:1", "till:1")())
				starts := n.machine.Starts[n.machine.Incarnation(name+"-1-1")]
				const mostTries = 12 // that the doubling holds allow in this time
				if flaps := x.use.Writes > 0 && starts > mostTries; flaps || starts < 2 {
					t.Errorf("it has started %d times", starts)
				}
			})
		}
	}
}

// A task that has filled the disk starts again as soon as there is space.
func TestSpaceEndsHold(t *testing.T) {
	w, n, _, _ := crowdedShop(t, byApply)
	task := w.moveIn(n, flood) + "-1-1"
	must(t, w.Run(12*time.Minute))
	c, _ := n.machine.Container(task)
	if waited := n.machine.Now().Sub(c.ExitedAt); waited < time.Minute || c.Hold-waited < time.Minute {
		t.Fatalf("it has waited for %s of %s, want it past its restart delay and far from its next try", waited, c.Hold)
	}
	n.machine.DeleteFiles()
	n.wake()
	must(t, w.Run(10*time.Second), w.verdict())
	if st := w.check.tasks[task].Status; !st.Ready {
		t.Errorf("status = %+v, want it ready", st)
	}
}

// A good release stays although its task is stopped again and again for a neighbour with a higher priority.
func TestNeighbourRollsNothingBack(t *testing.T) {
	for _, way := range []string{byApply, byGit} {
		w, n, db, till := crowdedShop(t, way)
		db.priority, till.version = 2, 2
		x := fastLeak
		x.priority = 1
		must(t, w.ship(db, till))
		name := w.moveIn(n, x)
		must(t, w.Run(30*time.Minute))
		w.moveOut(n, name)
		must(t, w.Run(time.Minute), w.verdict(), w.serving("till:2")())
		if got := w.scarcity.ends["till"]; got < 3 {
			t.Errorf("by %s: the till was stopped %d times, want at least 3", way, got)
		}
	}
}

// A good release stays although it crashes, since a database beside it has filled the disk.
func TestFullDiskRollsNothingBack(t *testing.T) {
	for _, way := range []string{byApply, byGit} {
		w, n, _, till := crowdedShop(t, way)
		n.machine.OnStarve = func(task string, _ v1.SharedResource) { w.scarcity.ends[serviceOfTask(task)]++ }
		till.version, till.volume, till.writes = 2, true, databaseWrites
		must(t, w.ship(till), w.Run(time.Minute))
		x := flood
		x.priority = 1
		name := w.moveIn(n, x)
		must(t, w.Run(6*time.Minute))
		w.moveOut(n, name)
		must(t, w.Run(10*time.Minute), w.verdict(), w.serving("db:1", "till:2")())
		if w.scarcity.ends["till"] == 0 {
			t.Errorf("by %s: the till has never lacked space", way)
		}
	}
}

func TestGreedyReleaseIsRolledBack(t *testing.T) {
	for _, way := range []string{byApply, byGit} {
		for _, b := range []bug{leaks, floods} {
			t.Run(string(b)+" by "+way, func(t *testing.T) {
				w, _, _, till := crowdedShop(t, way)
				till.version, till.bug, till.volume = 2, b, b == floods
				must(t, w.ship(till), w.Run(repairTime), w.verdict(), w.onlyEnded("till"), w.serving("db:1", "till:1")())
			})
		}
	}
}

// A shortage excuses failures for a minute after a task was stopped in it. Then the deadline starts again.
func TestBadReleaseAfterShortageIsRolledBack(t *testing.T) {
	w, n, db, _ := crowdedShop(t, byGit)
	name := w.moveIn(n, fastLeak)
	must(t, w.until(time.Hour, func() error {
		if w.scarcity.ends[name] == 0 {
			return errors.New("the neighbour has not been stopped")
		}
		return nil
	}))
	w.moveOut(n, name)
	db.version, db.bug = 2, crashesAtStart
	must(t, w.ship(db), w.Run(90*time.Second))
	if w.serving("db:1")() == nil {
		t.Error("the failures right after the shortage have counted")
	}
	deadline := new(v1.ServiceSpec).EffectiveUpdate().ProgressDeadline
	must(t, w.until(time.Duration(*deadline), w.serving("db:1")))
}

// A node that is full but steady is left alone, also by a warren that finds it so. It then costs nothing.
func TestFullNodeIsLeftAlone(t *testing.T) {
	w := witnessing(t, 1, byApply, app{name: "till", version: 1})
	n := w.byName[w.tasksOf("till")[0].Spec.Node]
	cache := neighbour{what: "is a database that fills its cache", use: slowLeak.use, volume: true}
	cache.use.MaxMemory = n.machine.FreeMemory() - memorySize/50
	w.moveIn(n, cache)
	must(t, w.Run(10*time.Minute))
	w.RestartAgent(slices.Index(w.nodes, n), time.Second)
	must(t, w.Run(10*time.Minute))
	before := w.Revision()
	must(t, w.Run(time.Hour), w.verdict(), w.serving("till:1")())
	if free := n.machine.FreeMemory(); free != memorySize/50 || len(w.scarcity.ends) > 0 {
		t.Errorf("%d bytes are free, and ended are %v; want 2 %% and none", free, w.scarcity.ends)
	}
	if commits := w.Revision() - before; commits > 0 {
		t.Errorf("a steady hour wrote %d commits", commits)
	}
	if at, ok := n.machine.Next(); ok {
		t.Errorf("the machine wakes at %s", at)
	}
}

// The time that a release has spent as a victim is no part of its probation.
func TestProbationOutlastsShortage(t *testing.T) {
	db, till := app{name: "db", version: 1, priority: 2}, app{name: "till", version: 1, volume: true}
	w := witnessing(t, 1, byApply, db, till)
	n := w.byName[w.homes["till"]]
	n.machine.OnStarve = nil
	x := flood
	x.priority = 3
	name := w.moveIn(n, x)
	till.version, till.bug = 2, floods
	must(t, w.Run(2*time.Minute), w.ship(till), w.Run(3*v1.DefaultMonitor), w.until(time.Minute, w.serving("till:2")))
	w.moveOut(n, name)
	must(t, w.Run(repairTime), w.serving("till:1")())
}
