package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func (s *shopWithStandby) stateOf(node int) v1.NodeState {
	return s.w.check.nodes[s.w.nodes[node].name].Status.State
}

// delayDown replaces the leader once a node is Suspect. The new one counts the node's silence from the start.
func (s *shopWithStandby) delayDown(node int) {
	s.t.Helper()
	for end := s.w.now.Add(v1.DefaultDownAfter); s.stateOf(node) != v1.NodeSuspect; s.second() {
		if s.w.now.After(end) {
			s.fatalf("node %d is %s, want Suspect", node, s.stateOf(node))
		}
	}
	s.w.managers.ReplaceLeader()
}

// TestShortLeaseServesBeforeNodeIsDown: neither the volume nor the next writer waits for the node.
func TestShortLeaseServesBeforeNodeIsDown(t *testing.T) {
	for seed := range uint64(7) {
		s := newDelegatedShop(t, seed, shortLease)
		primary, _ := s.pair()
		s.isolate(primary, time.Minute)
		s.delayDown(primary)
		silentSince := func() time.Time {
			return s.w.check.nodes[s.w.nodes[primary].name].Status.Conditions.Find(v1.ConditionReady).TransitionTime
		}
		first, hasBegun := silentSince(), s.volume("data").Status.Move.Phase != ""
		for ; s.losses == 0; s.second() {
			// A leader whose clock is behind dates all nodes anew, and cannot tell whether the standby has stayed.
			if s.stateOf(primary) == v1.NodeDown && (hasBegun || !silentSince().Before(first)) {
				s.fatalf("the database has waited until its node is down")
			}
		}
		s.awaitProtection()
	}
}

// TestFailoverOutlastsALeaderWhoseClockIsBehind: such a leader dates all nodes anew, but cancels no failover for that.
func TestFailoverOutlastsALeaderWhoseClockIsBehind(t *testing.T) {
	for seed := range uint64(4) {
		s := newDelegatedShop(t, seed, shortLease)
		primary, _ := s.pair()
		s.isolate(primary, time.Minute)
		for end := s.w.now.Add(time.Minute); s.volume("data").Status.Move.Phase == "" && s.w.now.Before(end); {
			must(t, s.w.Run(50*time.Millisecond))
		}
		for _, m := range s.w.managers.all {
			m.skew -= time.Hour
		}
		s.w.managers.ReplaceLeader()
		for ; s.losses == 0; s.second() {
			if s.stateOf(primary) == v1.NodeDown {
				s.fatalf("the database has waited until its node is down")
			}
		}
	}
}

// TestSuspectNodeKeepsItsVolume: in none of these cases does a failover even begin while the node is only Suspect.
func TestSuspectNodeKeepsItsVolume(t *testing.T) {
	const d = 12 * time.Second // with the next heartbeat, still less than downAfter under the new leader
	for name, fault := range map[string]func(s *shopWithStandby, primary, standby int){
		"only the managers are lost": func(s *shopWithStandby, primary, _ int) { s.w.Cut(primary, d) },
		"warren is stopped":          func(s *shopWithStandby, primary, _ int) { s.w.StopAgent(primary, d) },
		"the standby returns first": func(s *shopWithStandby, primary, standby int) {
			s.isolate(standby, 8*time.Second)
			s.isolate(primary, d)
			for end := s.w.now.Add(d); s.stateOf(standby) != v1.NodeSuspect; s.second() { // or no leader has missed it
				if s.w.now.After(end) {
					s.fatalf("the standby was never Suspect")
				}
			}
		},
		"the default lease": func(s *shopWithStandby, primary, _ int) {
			s.setLease(0)
			s.run(10 * time.Second)
			s.isolate(primary, d)
		},
		"a long downAfter": func(s *shopWithStandby, primary, _ int) {
			s.w.Configure(func(spec *v1.ClusterSpec) { spec.DownAfter = meta.Duration(v1.StandbyLease) })
			s.isolate(primary, d)
		},
		"the writer has ended": func(s *shopWithStandby, primary, _ int) {
			s.put(Service("db", "db:1", 0, nil))
			s.run(4 * time.Second)
			s.w.Cut(primary, d)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(2) {
				s := newDelegatedShop(t, seed, shortLease)
				primary, standby := s.pair()
				turn := s.volume("data").Status.Move.Turn
				fault(s, primary, standby)
				s.delayDown(primary)
				if s.run(time.Minute); s.volume("data").Status.Move.Turn != turn {
					s.fatalf("a failover has begun")
				}
			}
		})
	}
}

// TestEarlyFailoverHasOneWriter has a second fault in each second of a failover that begins before the node is Down.
func TestEarlyFailoverHasOneWriter(t *testing.T) {
	for name, fault := range map[string]func(s *shopWithStandby, standby int){
		"no copies": func(s *shopWithStandby, standby int) { // so the standby never hears of a revocation
			m := s.w.nodes[standby].machine
			m.CopiesFail = true
			s.w.timers.set(s.w.now.Add(20*time.Second), func() { m.CopiesFail = false })
		},
		"new leader":           func(s *shopWithStandby, _ int) { s.w.managers.ReplaceLeader() },
		"no managers":          func(s *shopWithStandby, _ int) { s.w.managers.KillAll(3 * time.Second) },
		"the standby restarts": func(s *shopWithStandby, standby int) { s.w.RestartAgent(standby, time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newDelegatedShop(t, 6, shortLease) // whose clocks differ
			for at := 5 * time.Second; at <= 12*time.Second; at += time.Second {
				// The primary stays away, or reaches one side again and renews its lease there.
				for _, away := range [][2]time.Duration{{time.Minute, time.Minute}, {at, time.Minute}, {time.Minute, at}} {
					primary, standby := s.pair()
					s.w.Cut(primary, away[0])
					s.w.CutMesh(primary, away[1])
					s.run(at - time.Second)
					fault(s, standby)
					s.run(time.Minute)
					s.awaitProtection()
					s.awaitDelegation()
				}
			}
		})
	}
}

// awaitDelegation returns when only short leases of the standby are left.
func (s *shopWithStandby) awaitDelegation() {
	s.t.Helper()
	for end := s.w.now.Add(2 * time.Minute); s.volume("data").Status.Standby.Writer.Delegation <= 0; s.second() {
		if s.w.now.After(end) {
			s.fatalf("the leases are not delegated")
		}
	}
	s.run(v1.LeaseWait(v1.StandbyLease))
}
