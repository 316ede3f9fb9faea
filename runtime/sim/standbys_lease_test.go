package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const shortLease = 6 * time.Second

func (s *shopWithStandby) setLease(d time.Duration) {
	s.lease = d
	for _, name := range meta.SortedKeys(s.rows) {
		s.setFailover(name, v1.FailoverAutomatic)
	}
}

// isolate cuts a node off from everybody. Its writers go on until their leases end.
func (s *shopWithStandby) isolate(node int, d time.Duration) {
	s.w.Cut(node, d)
	s.w.CutMesh(node, d)
}

// newDelegatedShop returns a shop in which only leases of the standby are left.
func newDelegatedShop(t *testing.T, seed uint64, lease time.Duration) *shopWithStandby {
	t.Helper()
	s := newShopWithStandby(t, seed, v1.FailoverAutomatic, "data")
	s.setLease(lease)
	s.run(30*time.Second + s.w.upTo(10*time.Second))
	if s.volume("data").Status.Standby.Writer.Delegation <= 0 {
		s.fatalf("the leases are not delegated")
	}
	return s
}

// TestTimeToFailOver measures until the volume has its new node. With odd seeds the leader changes, too.
func TestTimeToFailOver(t *testing.T) {
	for _, c := range []struct{ lease, downAfter, want time.Duration }{
		{v1.StandbyLease, v1.DefaultDownAfter, 28 * time.Second},
		{shortLease, 7 * time.Second, 14 * time.Second},
	} {
		var longest time.Duration
		for seed := range uint64(7) {
			s := newDelegatedShop(t, seed, c.lease)
			s.w.Configure(func(spec *v1.ClusterSpec) { spec.DownAfter = meta.Duration(c.downAfter) })
			primary, _ := s.pair()
			began := s.w.now
			s.isolate(primary, time.Minute)
			if seed%2 == 1 {
				s.w.managers.ReplaceLeader()
			}
			for now := primary; now == primary; now, _ = s.pair() {
				if s.w.now.Sub(began) >= c.want {
					s.fatalf("lease of %s: no failover within %s", c.lease, c.want)
				}
				s.second()
			}
			longest = max(longest, s.w.now.Sub(began))
			s.awaitProtection()
		}
		t.Logf("lease of %s: at most %s", c.lease, longest)
	}
}

// TestLeaseIsWaitedOut isolates a writer that holds a longer lease than the standby might think.
func TestLeaseIsWaitedOut(t *testing.T) {
	for name, fault := range map[string]func(s *shopWithStandby, primary, standby int){
		"renewed by the managers": func(s *shopWithStandby, primary, _ int) {
			s.w.CutMesh(primary, time.Minute)
			s.run(8 * time.Second)
		},
		"shortened just before": func(s *shopWithStandby, _, _ int) {
			s.setLease(v1.StandbyLease)
			s.run(10 * time.Second)
			s.setLease(shortLease)
			s.run(4 * time.Second)
		},
		"shortened meanwhile": func(s *shopWithStandby, primary, _ int) {
			s.setLease(v1.StandbyLease)
			s.run(10 * time.Second)
			s.isolate(primary, time.Minute)
			s.setLease(shortLease)
		},
		"forgotten by the standby": func(s *shopWithStandby, _, standby int) {
			s.setLease(v1.StandbyLease)
			s.run(10 * time.Second)
			s.w.RestartAgent(standby, time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(6) { // only some have the timing that shows a lease which ends too early
				s := newDelegatedShop(t, seed, shortLease)
				s.w.Configure(func(spec *v1.ClusterSpec) { spec.DownAfter = meta.Duration(7 * time.Second) })
				primary, standby := s.pair()
				fault(s, primary, standby)
				s.isolate(primary, time.Minute)
				s.run(time.Minute)
				if now, _ := s.pair(); now != standby {
					s.fatalf("nothing has failed over")
				}
			}
		})
	}
}

// TestLeaseOutlastsSmallFaults: none of these stops a database.
func TestLeaseOutlastsSmallFaults(t *testing.T) {
	for lease, brief := range map[time.Duration]time.Duration{v1.StandbyLease: 8 * time.Second, shortLease: time.Second} {
		for seed := range uint64(2) {
			s := newDelegatedShop(t, seed, lease)
			primary, standby := s.pair()
			for i, fault := range []func(){
				s.w.managers.ReplaceLeader,
				func() { s.w.managers.KillAll(30 * time.Second) },
				func() { s.w.RestartAgent(primary, brief) },
				func() { s.isolate(primary, brief) },
				func() { s.w.Reboot(standby, 10*time.Second); s.w.managers.ReplaceLeader() },
			} {
				fault()
				if outage := s.run(70 * time.Second); outage > 0 || s.losses > 0 {
					s.fatalf("lease of %s, fault %d: the database has stopped for %s", lease, i, outage)
				}
			}
		}
	}
}

// TestStandbyReturnsFirst: after an outage of both nodes, the primary has time to return with all rows.
func TestStandbyReturnsFirst(t *testing.T) {
	s := newDelegatedShop(t, 0, v1.StandbyLease)
	primary, standby := s.pair()
	s.isolate(standby, time.Minute)
	s.isolate(primary, 75*time.Second)
	s.run(2 * time.Minute)
	if now, _ := s.pair(); now != primary {
		s.fatalf("the standby has taken over")
	}
}
