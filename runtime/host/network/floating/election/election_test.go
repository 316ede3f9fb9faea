package election_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/host/network/floating/election"
)

// site is two to five candidates and a client, with a simulated clock.
type site struct {
	*testing.T
	*fake.LAN
	rng     *rand.Rand
	now     time.Time
	timers  []timer
	loss    int // in percent
	address netip.Addr
	nodes   []*fake.Port
	client  *fake.Port
}

type timer struct {
	at time.Time
	do func()
}

// each runs f with many seeds on a site whose candidates have not started.
func each(t *testing.T, f func(*site)) {
	for seed := range uint64(100) {
		s := &site{rng: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0), address: netip.AddrFrom4([4]byte{192, 0, 2, byte(seed + 1)})}
		s.LAN = &fake.LAN{Now: func() time.Time { return s.now },
			Delay: func() (time.Duration, bool) { return s.upTo(10 * time.Millisecond), s.rng.IntN(100) >= s.loss },
			At: func(at time.Time, do func()) {
				i, _ := slices.BinarySearchFunc(s.timers, at.Add(1), func(t timer, at time.Time) int { return t.at.Compare(at) })
				s.timers = slices.Insert(s.timers, i, timer{at, do})
			}}
		s.client = s.Add()
		for range 2 + s.rng.IntN(4) {
			s.nodes = append(s.nodes, s.Add())
		}
		if !t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { s.T = t; f(s) }) {
			return
		}
	}
}

func (s *site) upTo(d time.Duration) time.Duration { return time.Duration(s.rng.Int64N(int64(d))) }

// run advances the clock, and fails if ok is false after any step.
func (s *site) run(d time.Duration, what string, ok func() bool) {
	s.Helper()
	end := s.now.Add(d)
	for len(s.timers) > 0 && !s.timers[0].at.After(end) {
		next := s.timers[0]
		s.now, s.timers = next.at, s.timers[1:]
		if next.do(); ok != nil && !ok() {
			s.Fatalf("%s: not so with %s to go; %d machines answer", what, end.Sub(s.now), len(s.Holders(s.address)))
		}
	}
	s.now = end
}

func (s *site) wait(d time.Duration) { s.run(d, "", nil) }

// waitSafely is wait with at most one holder at any time.
func (s *site) waitSafely(d time.Duration) {
	s.Helper()
	s.run(d, "at most one holder", func() bool { return len(s.Holders(s.address)) < 2 })
}

// stays checks that one machine alone answers all the time.
func (s *site) stays(p *fake.Port, d time.Duration) {
	s.Helper()
	s.run(d, "the address stays", func() bool { return slices.Equal(s.Holders(s.address), []*fake.Port{p}) })
}

// holder returns the only holder, which the client has to know.
func (s *site) holder() *fake.Port {
	s.Helper()
	all := s.Holders(s.address)
	if len(all) != 1 {
		s.Fatalf("%d machines answer", len(all))
	}
	if known := s.client.Cache[s.address]; known != all[0].MAC {
		s.Fatalf("%s holds the address, but the client sends to %q", all[0].MAC, known)
	}
	return all[0]
}

func (s *site) set(p *fake.Port, lastResort bool) {
	p.SetFloating([]host.FloatingAddress{{Address: s.address, LastResort: lastResort}})
}

// start starts all candidates, in every other run at the same instant, and returns the holder and a standby.
func (s *site) start() (holder, standby *fake.Port) {
	s.Helper()
	spread := time.Duration(s.rng.IntN(2))*300*time.Millisecond + 1
	for _, p := range s.nodes {
		s.set(p, false)
		s.wait(s.upTo(spread))
	}
	s.wait(3*time.Second + s.upTo(time.Second))
	holder = s.holder()
	return holder, s.nodes[(slices.Index(s.nodes, holder)+1)%len(s.nodes)]
}

func TestFailover(t *testing.T) {
	each(t, func(s *site) {
		first, _ := s.start()
		first.PowerOff()
		s.wait(2 * time.Second)
		second := s.holder()
		s.set(first, false)
		s.stays(second, time.Minute) // a node that returns causes no second interruption
	})
}

func TestRestartAndExpiry(t *testing.T) {
	each(t, func(s *site) {
		first, _ := s.start()
		first.Kill()
		s.stays(first, 20*time.Second)
		s.set(first, false)
		s.stays(first, time.Minute)
		first.Kill()
		s.wait(election.Lifetime + 2*time.Second)
		if s.holder() == first {
			s.Error("the address stays without warren")
		}
	})
}

func TestHandOver(t *testing.T) {
	each(t, func(s *site) {
		first, _ := s.start()
		if s.rng.IntN(2) == 0 {
			s.set(first, true)
		} else {
			first.SetFloating(nil)
		}
		s.waitSafely(25 * time.Millisecond) // two packets
		second := s.holder()
		if second == first {
			s.Fatal("the address has not moved")
		}
		s.stays(second, 10*time.Second)
	})
}

// TestSecondLink has machines with two links to the network, such as a cable and Wi-Fi. Either may be the first to answer a standby.
func TestSecondLink(t *testing.T) {
	each(t, func(s *site) {
		for i, p := range s.nodes {
			p.Second = election.MAC{6, byte(i)}
		}
		first, _ := s.start()
		s.set(first, true)
		s.waitSafely(25 * time.Millisecond)
		second := s.holder()
		if second == first {
			s.Fatal("the address has not moved")
		}
		s.stays(second, 5*time.Second)
		second.Segment = 1
		s.wait(3 * time.Second)
		second.Segment = 0
		s.wait(5 * time.Second)
		s.stays(s.holder(), 5*time.Second)
	})
}

func TestLastResort(t *testing.T) {
	each(t, func(s *site) {
		first, standby := s.start()
		for _, p := range s.nodes {
			s.set(p, p != first)
		}
		s.wait(time.Second)
		s.set(first, true)
		s.stays(first, 10*time.Second) // no node is better
		s.set(standby, false)
		s.waitSafely(550 * time.Millisecond) // two offers
		if s.holder() != standby {
			s.Fatal("the healthy node has not got the address")
		}
		s.set(first, false)
		s.wait(time.Second)
		standby.PowerOff()
		s.run(2*time.Second, "the healthy node goes first", func() bool {
			return !slices.ContainsFunc(s.Holders(s.address), func(p *fake.Port) bool { return p != first })
		})
		s.holder().PowerOff()
		if s.wait(3 * time.Second); len(s.nodes) > 2 {
			s.holder()
		}
	})
}

func TestPartition(t *testing.T) {
	each(t, func(s *site) {
		first, _ := s.start()
		first.Segment = 1
		if s.wait(2*time.Second + s.upTo(20*time.Second)); len(s.Holders(s.address)) != 2 {
			s.Fatalf("%d holders, want one in each part", len(s.Holders(s.address)))
		}
		first.Segment = 0
		s.run(2*time.Second, "one holder is left", func() bool { return len(s.Holders(s.address)) > 0 })
		s.stays(s.holder(), 10*time.Second)
	})
}

// TestForeignMachine checks that an address is neither taken from a machine that has it, nor kept against one that comes later.
func TestForeignMachine(t *testing.T) {
	each(t, func(s *site) {
		printer := s.Add()
		printer.Static = s.address
		for _, p := range s.nodes {
			s.set(p, false)
		}
		if s.stays(printer, time.Minute); len(s.client.Cache) > 0 {
			s.Fatal("the address was announced")
		}
		printer.Static = netip.Addr{}
		s.wait(3 * time.Second)
		s.holder()
		printer.Static = s.address
		s.wait(2500 * time.Millisecond)
		s.stays(printer, time.Minute)
	})
}

// TestDeafNode checks that a node that only sends, and so takes the address, does not keep the clients.
func TestDeafNode(t *testing.T) {
	each(t, func(s *site) {
		first, standby := s.start()
		standby.Deaf = true
		s.wait(4 * time.Second)
		wrong := 0
		for range 600 {
			s.run(100*time.Millisecond, "the holder keeps the address", func() bool { return first.Has(s.address) })
			if s.client.Cache[s.address] != first.MAC {
				wrong++
			}
		}
		if wrong > 30 {
			s.Errorf("the client sends to the deaf node for %d of 600 steps", wrong)
		}
	})
}

func TestLossMovesNothing(t *testing.T) {
	each(t, func(s *site) {
		first, _ := s.start()
		s.loss = 5
		s.stays(first, time.Minute)
	})
}

// TestStorm checks that one healthy node holds the address after any mix of faults.
func TestStorm(t *testing.T) {
	each(t, func(s *site) {
		s.start()
		for range 200 {
			switch p := s.nodes[s.rng.IntN(len(s.nodes))]; s.rng.IntN(8) {
			case 0:
				p.PowerOff()
			case 1:
				p.Kill()
			case 2:
				p.Segment = s.rng.IntN(2)
			case 3:
				p.Deaf = !p.Deaf
			case 4:
				s.loss = s.rng.IntN(60)
			default:
				s.set(p, s.rng.IntN(2) == 0)
			}
			s.wait(s.upTo(2 * time.Second))
		}
		s.loss = 0
		healthy := s.nodes[s.rng.IntN(len(s.nodes))]
		for _, p := range s.nodes {
			p.Segment, p.Deaf = 0, false
			s.set(p, p != healthy)
		}
		s.wait(11 * time.Second) // an announcement may have been lost
		if s.holder() != healthy {
			s.Fatal("a node holds the address as a last resort, beside a healthy one")
		}
		s.stays(healthy, time.Minute)
	})
}

// recorder is a link on which nothing answers.
type recorder struct{ held bool }

func (*recorder) Send(election.Packet) {}
func (r *recorder) Hold()              { r.held = true }
func (r *recorder) Release()           { r.held = false }

// TestPause checks that a process that has stood still neither mistakes that for silence, nor renews an address that has expired.
func TestPause(t *testing.T) {
	now, link := time.Unix(1e9, 0), &recorder{}
	e := election.New(link, election.MAC{2}, netip.MustParseAddr("192.0.2.1"), now)
	e.Tick(now)
	if e.Tick(now.Add(time.Hour)); link.held {
		t.Fatal("it has taken the address after two queries")
	}
	for !link.held {
		e.Tick(e.Due())
	}
	if e.Tick(e.Due().Add(election.Lifetime)); link.held || e.Holding() {
		t.Error("it has kept the address without asking")
	}
}

// TestResume checks that a holder that has stood still accepts what the keeper has done with the address.
func TestResume(t *testing.T) {
	for _, pause := range []time.Duration{25 * time.Second, time.Hour} {
		for _, kept := range []bool{false, true} {
			now, link := time.Unix(1e9, 0), &recorder{}
			e := election.New(link, election.MAC{2}, netip.MustParseAddr("192.0.2.1"), now)
			e.Adopt(now)
			now, link.held = now.Add(pause), kept
			e.Resume(now, func() bool { return link.held })
			e.Tick(now)
			if link.held != kept || e.Holding() != kept {
				t.Errorf("after %s: assigned = %t, holding = %t, want %t", pause, link.held, e.Holding(), kept)
			}
		}
	}
}

// Switches that track devices send each machine a probe now and then, which looks like an offer.
func TestProbeOfASwitchIsNoOffer(t *testing.T) {
	for _, interval := range []time.Duration{time.Millisecond, time.Second, 30 * time.Second} {
		now, link := time.Unix(1e9, 0), &recorder{}
		e := election.New(link, election.MAC{2}, netip.MustParseAddr("192.0.2.1"), now)
		e.SetLastResort(now, true)
		e.Adopt(now)
		for range 3 {
			now = now.Add(interval)
			e.Receive(now, election.Packet{Kind: election.Offer, Peer: election.MAC{4}})
			e.Receive(now, election.Packet{Kind: election.Offer, Peer: election.MAC{6}})
		}
		if !link.held {
			t.Errorf("the address was released after probes %s apart", interval)
		}
	}
}
