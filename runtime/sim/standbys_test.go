package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

const shopMaxLoss = time.Minute

// ledgerRow is an acknowledged write. The data of a volume is the number of its last row.
type ledgerRow struct {
	previous int64
	at       time.Time
	node     *node
}

// shopWithStandby is a database that acknowledges a row every second, and a client that remembers all of them.
type shopWithStandby struct {
	t       *testing.T
	w       *Cluster
	writers *writing
	rows    map[string][]ledgerRow // by volume
	lost    map[*node][]int64      // the last rows of histories that a failover has cut off
	losses  int
	// claimed is the newest time of a copy that the status has vouched for, by volume.
	claimed map[string]time.Time
	forced  bool          // a user has promoted the standby
	lease   time.Duration // for setFailover
}

func newShopWithStandby(t *testing.T, seed uint64, failover v1.FailoverMode, volumes ...string) *shopWithStandby {
	t.Helper()
	c := Config{Seed: seed, Nodes: 2 + int(seed%2), Managers: 3, Lag: 200 * time.Millisecond, StepTime: time.Second,
		LostAnswers: 20, FollowerLag: time.Second, VolumePowerCuts: 20}
	if seed%7 == 6 {
		c.Skew, c.ManagerSkew = 24*time.Hour, 24*time.Hour
	}
	s := &shopWithStandby{t: t, w: New(c), rows: map[string][]ledgerRow{}, lost: map[*node][]int64{}, claimed: map[string]time.Time{}}
	s.writers = watchWriters(s.w)
	for _, n := range s.w.nodes {
		n.machine.OnWrite = func(id string, found int64) int64 {
			name, _ := v1.ParseDataID(id)
			return s.wrote(n, name, found)
		}
	}
	for _, name := range volumes {
		s.rows[name] = []ledgerRow{{}}
		v := meta.New[v1.Volume](name)
		if seed%3 == 0 {
			v.Spec.Node = s.w.nodes[0].name
		}
		s.put(v)
		s.setFailover(name, failover)
	}
	s.deploy("db:1")
	s.awaitProtection()
	return s
}

func (s *shopWithStandby) deploy(image string) {
	db := Service("db", image, 1, nil)
	for _, name := range meta.SortedKeys(s.rows) {
		db.Spec.Mounts = append(db.Spec.Mounts, v1.Mount{Path: "/" + name, Volume: name})
	}
	s.put(db)
}

func (s *shopWithStandby) put(o meta.Object) {
	chaos := s.w.chaos
	s.w.chaos = false // which would replace the mounts of a service
	s.w.mustCommit(store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	s.w.chaos = chaos
}

func (s *shopWithStandby) volume(name string) *v1.Volume {
	o, err := s.w.store.Get(context.Background(), meta.Key{Kind: "Volume", Name: name})
	if err != nil {
		s.t.Fatal(err)
	}
	return o.Clone().(*v1.Volume)
}

// setFailover changes the standby of a volume. An empty mode removes it.
func (s *shopWithStandby) setFailover(name string, mode v1.FailoverMode) {
	v := s.volume(name)
	v.Spec.Standby = v1.VolumeStandby{}
	if mode != "" {
		v.Spec.Standby = v1.VolumeStandby{Every: meta.Duration(10 * time.Second), Failover: mode}
	}
	if mode == v1.FailoverAutomatic {
		v.Spec.Standby.MaxLoss, v.Spec.Standby.LeaseDuration = meta.Duration(shopMaxLoss), meta.Duration(s.lease)
	}
	s.put(v)
}

// pair returns the numbers of the node with the data and of its standby, or -1.
func (s *shopWithStandby) pair() (primary, standby int) {
	st := s.volume("data").Status
	number := func(name string) int { return slices.Index(s.w.nodes, s.w.byName[name]) }
	return number(st.Node), number(st.Standby.Node)
}

// wrote checks what a writer finds: all rows, or after a failover all but the last few.
func (s *shopWithStandby) wrote(n *node, volume string, found int64) int64 {
	rows := s.rows[volume]
	last := int64(len(rows) - 1)
	s.rows[volume] = append(rows, ledgerRow{found, s.w.now, n})
	if data := s.rows["data"]; volume == "log" && data[len(data)-1].previous != found { // each write goes to both, in this order
		s.w.fail("a task on %s finds row %d of the data, and row %d of the log", n.name, data[len(data)-1].previous, found)
	}
	if found == last {
		return last + 1
	}
	first := last
	for first > 0 && rows[first].previous != found {
		first = rows[first].previous
	}
	failover := s.volume(volume).Status.Standby.Failover
	copyTime := failover.CopyTime.Add(-n.skew)
	switch from, to := rows[first].at, rows[last].at; {
	case first == 0 || failover.Turn == 0:
		s.w.fail("a task on %s finds row %d of volume %s, and the last one is %d", n.name, found, volume, last)
	case to.Sub(from) > shopMaxLoss+s.w.StepTime && !s.forced:
		s.w.fail("volume %s has lost the rows of %s, want at most %s", volume, to.Sub(from), shopMaxLoss)
	case !s.w.chaos && from.Before(copyTime), from.Before(s.claimed[volume]):
		s.w.fail("volume %s has lost a row of %s; its copy was said to be of %s, and then of %s", volume, from, s.claimed[volume], copyTime)
	}
	s.losses++
	s.lost[rows[last].node] = append(s.lost[rows[last].node], last)
	return last + 1
}

func (s *shopWithStandby) fatalf(format string, args ...any) {
	s.t.Helper()
	for _, name := range meta.SortedKeys(s.rows) {
		status, _ := json.Marshal(s.volume(name).Status)
		s.t.Logf("volume %s: %s", name, status)
	}
	for name, task := range s.w.check.tasks {
		s.t.Logf("task %s on %q: %s %s %v", name, task.Spec.Node, task.Status.Phase, task.Status.Message, task.Status.Pending)
	}
	s.t.Fatalf("%s\nagain: SEED=%d go test ./runtime/sim -run '%s$'", fmt.Sprintf(format, args...), s.w.Seed, s.t.Name())
}

// second lets a second pass, and reports whether the database has acknowledged a row.
func (s *shopWithStandby) second() bool {
	s.t.Helper()
	if err := s.w.Run(time.Second); err != nil {
		s.fatalf("%v", err)
	}
	before := len(s.rows["data"])
	s.writers.alone()
	for _, n := range s.w.nodes {
		n.machine.Write()
	}
	for name, rows := range s.rows {
		st := s.volume(name).Status.Standby
		if rows[len(rows)-1].node == s.w.byName[st.Node] { // the copy is of what a failover has left
			continue
		}
		if at, _ := st.CopyTime(s.w.now); st.OnTime() && !s.w.chaos && !s.w.byName[st.Node].cut {
			s.claimed[name] = at.Add(-2 * time.Second) // a report takes its time
		}
	}
	return len(s.rows["data"]) > before
}

// run lets time pass, and returns the longest time in which no row was acknowledged.
func (s *shopWithStandby) run(d time.Duration) (outage time.Duration) {
	s.t.Helper()
	for end, last := s.w.now.Add(d), s.w.now; s.w.now.Before(end); {
		if s.second() {
			last = s.w.now
		}
		outage = max(outage, s.w.now.Sub(last))
	}
	return outage
}

// awaitProtection returns when the database has been serving for a while, with standbys as its volumes ask.
func (s *shopWithStandby) awaitProtection() {
	s.t.Helper()
	for good, end := 0, s.w.now.Add(10*time.Minute); good < 5; good++ {
		protected := s.second()
		for name := range s.rows {
			v := s.volume(name)
			st := &v.Status.Standby
			armed := st.Fenceable() == (v.Spec.Standby.Failover == v1.FailoverAutomatic)
			protected = protected && armed && st.OnTime() && st.Obstacle == "" && v.Status.Move.To == "" && len(v.Status.Move.Leftovers) == 0
		}
		if !protected {
			good = 0
		}
		if s.w.now.After(end) {
			s.fatalf("the database does not serve with a standby")
		}
	}
	for n, rows := range s.lost {
		for _, row := range rows {
			if !slices.Contains(n.machine.KeptValues(), row) {
				s.fatalf("%s has not kept the data with row %d, but %v", n.name, row, n.machine.KeptValues())
			}
		}
	}
}

// shopFaults last for a time. Each returns the longest outage that it may cause, and whether it may cost rows.
var shopFaults = []func(s *shopWithStandby, primary, standby int, d time.Duration) (time.Duration, bool){
	func(s *shopWithStandby, primary, _ int, d time.Duration) (time.Duration, bool) {
		s.w.Reboot(primary, d)
		return time.Minute, true
	},
	func(s *shopWithStandby, primary, _ int, d time.Duration) (time.Duration, bool) {
		s.w.Cut(primary, d)
		s.w.CutMesh(primary, d)
		return time.Minute, true
	},
	func(s *shopWithStandby, primary, _ int, d time.Duration) (time.Duration, bool) {
		s.w.RestartAgent(primary, d)
		return time.Minute, true
	},
	func(s *shopWithStandby, primary, _ int, d time.Duration) (time.Duration, bool) { // the standby renews for a while
		s.w.Cut(primary, d)
		s.w.timers.set(s.w.now.Add(d/3), func() { s.w.CutMesh(primary, d-d/3) })
		return time.Minute, true
	},
	func(s *shopWithStandby, primary, _ int, d time.Duration) (time.Duration, bool) {
		s.w.Cut(primary, d)
		return 0, false
	},
	func(s *shopWithStandby, primary, _ int, d time.Duration) (time.Duration, bool) {
		s.w.CutMesh(primary, d)
		return 0, false
	},
	func(s *shopWithStandby, _, standby int, d time.Duration) (time.Duration, bool) {
		s.w.Reboot(standby, d)
		return 0, false
	},
	func(s *shopWithStandby, _, _ int, d time.Duration) (time.Duration, bool) {
		s.w.managers.KillAll(d)
		return 0, false
	},
	func(s *shopWithStandby, primary, _ int, _ time.Duration) (time.Duration, bool) {
		s.w.setNodeSpec(primary, gentle)
		s.run(time.Minute)
		if now, standby := s.pair(); now == primary || standby != primary {
			s.fatalf("a drain has not switched over")
		}
		return 0, false
	},
}

func volumesOfShop(seed uint64) []string { return []string{"data", "log"}[:1+seed/2%2] }

// TestFailover has 20 rounds of one fault each.
func TestFailover(t *testing.T) {
	from, to := seeds(t)
	for seed := from; seed < from+max(1, (to-from)/3); seed++ {
		s := newShopWithStandby(t, seed, v1.FailoverAutomatic, volumesOfShop(seed)...)
		for round := range 20 {
			which := (round + int(seed)) % len(shopFaults)
			primary, standby := s.pair()
			losses, d := s.losses, 10*time.Second+s.w.upTo(2*time.Minute)
			allowed, lossy := shopFaults[which](s, primary, standby, d)
			if outage := s.run(d + 20*time.Second); outage > allowed {
				s.fatalf("round %d, fault %d for %s: outage = %s, want at most %s", round, which, d, outage, allowed)
			}
			s.w.uncordonAll()
			if round%4 == 0 { // the task of an update is tied to the node of its predecessor
				s.deploy(fmt.Sprint("db:", round+2))
				s.run(30 * time.Second)
			}
			s.awaitProtection()
			if !lossy && s.losses != losses {
				s.fatalf("round %d, fault %d: rows were lost", round, which)
			}
		}
		if s.losses == 0 {
			s.fatalf("nothing has failed over")
		}
		s.run(6 * time.Minute) // the last update passes its probation, which ends its checkpoint
		before := s.volume("data").Metadata.Revision
		if s.run(5 * time.Minute); s.volume("data").Metadata.Revision != before {
			s.fatalf("copies that are on time have changed the status")
		}
	}
}

// TestFailoverInChaos has faults and changes on top of each other. No outage is too long, but the other promises hold.
func TestFailoverInChaos(t *testing.T) {
	from, to := seeds(t)
	for seed := from; seed < to; seed++ {
		s := newShopWithStandby(t, seed, v1.FailoverAutomatic, volumesOfShop(seed)...)
		w := s.w
		leases := []time.Duration{0, shortLease}
		s.setLease(leases[seed/4%2])
		w.chaos = true
		for range 20 {
			primary, _ := s.pair()
			some, d := w.rng.IntN(len(w.nodes)), w.upTo(90*time.Second)
			switch which := w.rng.IntN(len(shopFaults) + 3); {
			case which < len(shopFaults)-1:
				shopFaults[which](s, primary, some, d)
			case !w.managers.quorate():
			case w.chance(250):
				w.setNodeSpec(some, []v1.NodeSpec{{}, {}, gentle, force}[w.rng.IntN(4)])
			case w.chance(330):
				s.lease = leases[w.rng.IntN(2)]
				s.setFailover("data", []v1.FailoverMode{"", v1.FailoverManual, v1.FailoverAutomatic, v1.FailoverAutomatic}[w.rng.IntN(4)])
			case w.chance(500):
				for _, name := range volumesOfShop(seed) {
					s.writers.move(name, w.nodes[some].name)
				}
			default:
				s.deploy(fmt.Sprint("db:", w.rng.IntN(3)))
			}
			s.run(w.upTo(time.Minute))
		}
		s.run(2 * time.Minute)
		w.uncordonAll()
		s.setFailover("data", v1.FailoverAutomatic)
		s.awaitProtection()
	}
}

// TestLossBeyondMaxLoss: a standby that is too far behind takes over only on request.
func TestLossBeyondMaxLoss(t *testing.T) {
	for seed := range uint64(4) {
		s := newShopWithStandby(t, seed, v1.FailoverAutomatic, "data")
		primary, standby := s.pair()
		s.w.CutMesh(primary, 6*time.Minute)
		s.run(2 * time.Minute)
		s.w.Cut(primary, 2*time.Minute)
		if outage := s.run(time.Minute); outage > 0 {
			s.fatalf("the database has stopped for %s, although nothing can take over", outage)
		}
		s.w.RestartAgent(primary, time.Second)
		if outage := s.run(30 * time.Second); outage > 0 {
			s.fatalf("a restart of warren has stopped the database for %s", outage)
		}
		s.w.Reboot(primary, 5*time.Minute)
		s.run(2 * time.Minute)
		if now, _ := s.pair(); now != primary {
			s.fatalf("the standby has taken over by itself")
		}
		op := meta.New[v1.VolumeOperation]("promote")
		op.Spec = v1.VolumeOperationSpec{Volume: "data", Type: v1.OperationPromote, Node: s.w.nodes[standby].name}
		s.forced = true
		s.put(op)
		s.awaitProtection()
		if now, next := s.pair(); now != standby || next != primary || s.losses != 1 {
			s.fatalf("nodes %d and %d have not changed places", primary, standby)
		}
	}
}

// TestOutdatedStandby: a node without managers tells its standby that it writes beyond maxLoss.
func TestOutdatedStandby(t *testing.T) {
	for seed := range uint64(4) {
		s := newShopWithStandby(t, seed, v1.FailoverAutomatic, "data")
		primary, standby := s.pair()
		s.w.nodes[standby].machine.CopiesFail = true
		s.w.Cut(primary, 5*time.Minute)
		outage := s.run(2 * time.Minute)
		s.w.CutMesh(primary, 3*time.Minute)
		s.w.RestartAgent(standby, time.Second)
		if outage += s.run(3 * time.Minute); outage > 0 {
			s.fatalf("the database has stopped for %s, although nothing can take over", outage)
		}
		s.w.nodes[standby].machine.CopiesFail = false
		s.awaitProtection()
	}
}

// TestFailoverTurnedOn: a writer that was started without a lease does not outlive a failover.
func TestFailoverTurnedOn(t *testing.T) {
	for seed := range uint64(8) {
		s := newShopWithStandby(t, seed, v1.FailoverManual, "data")
		primary, _ := s.pair()
		s.setFailover("data", v1.FailoverAutomatic)
		s.run(time.Duration(seed) * 3 * time.Second)
		s.w.Cut(primary, 2*time.Minute)
		s.w.CutMesh(primary, 2*time.Minute)
		s.run(2 * time.Minute)
		s.awaitProtection()
	}
}

// TestManualFailover: without the setting nothing takes over, and nothing stops a database that is cut off.
func TestManualFailover(t *testing.T) {
	s := newShopWithStandby(t, 1, v1.FailoverManual, "data")
	primary, _ := s.pair()
	s.w.Cut(primary, 5*time.Minute)
	s.w.CutMesh(primary, 5*time.Minute)
	if outage := s.run(6 * time.Minute); outage > 0 || s.volume("data").Status.Standby.Failover.Turn != 0 {
		s.fatalf("outage = %s, want none, and no failover", outage)
	}
}

// TestFailoverAfterSwitchover loses the new primary once it has confirmed the switchover, before it has sent any copy.
func TestFailoverAfterSwitchover(t *testing.T) {
	for seed := range uint64(14) {
		s := newShopWithStandby(t, seed, v1.FailoverAutomatic, "data")
		former, next := s.pair()
		s.w.nodes[former].machine.CopiesFail = true
		op := meta.New[v1.VolumeOperation]("switchover")
		op.Spec = v1.VolumeOperationSpec{Volume: "data", Type: v1.OperationMove, Node: s.w.nodes[next].name}
		s.put(op)
		for range 60 {
			if st := s.volume("data").Status; st.Node == op.Spec.Node && st.Standby.Writer.Turn == st.Standby.Turn {
				break
			}
			s.second()
		}
		s.run(time.Duration(seed/2) * time.Second)
		allowed, _ := shopFaults[seed%2](s, next, former, 3*time.Minute)
		if outage := s.run(2 * time.Minute); outage > allowed || s.volume("data").Status.Standby.Failover.From != op.Spec.Node {
			s.fatalf("outage = %s, want a failover within %s", outage, allowed)
		}
		s.w.nodes[former].machine.CopiesFail = false
		s.awaitProtection()
	}
}
