package wireguard

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

const day = 24 * time.Hour

// unreachable returns a peer with two endpoints that does not answer directly.
func unreachable() *peer {
	p := &peer{want: host.MeshPeer{Endpoints: []netip.AddrPort{netip.MustParseAddrPort("198.51.100.7:40000"), netip.MustParseAddrPort("192.168.1.5:7072")}}}
	p.paths[direct].expectReply(at(-relayAfter))
	return p
}

// try starts a try if one is due.
func (p *peer) try(now time.Time) (tried, ask bool) {
	if !p.mayReset(now) || !p.roundDue(now) {
		return false, false
	}
	p.tried, ask = p.startTry(now, nil, false)
	return true, ask
}

// TestMayReset: no other endpoint is tried while the peer begins a handshake.
func TestMayReset(t *testing.T) {
	p := &peer{}
	p.paths[direct].expectReply(at(0))
	for after, due := range map[time.Duration]bool{relayAfter - 1: false, relayAfter: true} {
		if p.mayReset(at(after)) != due {
			t.Errorf("%s after a packet without reply: %t", after, !due)
		}
	}
	p.paths[direct].received = at(5 * time.Second)
	for after, due := range map[time.Duration]bool{5*time.Second + 1: false, 6 * time.Second: true} {
		if p.mayReset(at(after)) != due {
			t.Errorf("%s, with a message at 5s: %t", after, !due)
		}
	}
}

// TestBackoff: two relayed nodes that ask each other to try slow down while they talk, stop when they do not, and try at once when they talk again.
func TestBackoff(t *testing.T) {
	ends := [2]*peer{unreachable(), unreachable()}
	run := func(from, to time.Duration, talking bool) (tries []time.Duration) {
		for d := from; d < to; d += probeInterval {
			for i, p := range ends {
				if talking {
					p.noteUse(at(d))
				}
				tried, ask := p.try(at(d))
				if ask {
					ends[1-i].invite(at(d))
				}
				if tried && i == 0 {
					tries = append(tries, d)
				}
			}
		}
		return tries
	}
	if tries := run(0, day, false); len(tries) > 2*(firstRounds+1) {
		t.Errorf("on an idle day there were tries at %v", tries)
	}
	tries := run(day, 2*day, true)
	if len(tries) == 0 || tries[0] != day || len(tries) > 2*int(day/maxRetry)+20 {
		t.Fatalf("on a busy day there were %d tries", len(tries))
	}
	for i, d := range tries[1:] {
		if wait := d - tries[i]; wait > endpointTimeout+maxRetry {
			t.Errorf("no try for %s", wait)
		}
	}
	if tries := run(2*day, 3*day, false); len(tries) > 2 {
		t.Errorf("on the next idle day there were tries at %v", tries)
	}
}

// TestTurns: silent peers cost no more than one, each gets its turn, and all are tried when one is heard again.
func TestTurns(t *testing.T) {
	for _, count := range []int{1, 9, 99} {
		top := topology{want: &host.MeshConfig{}, peers: map[string]*peer{}}
		for i := range count {
			p := unreachable()
			p.silent, top.peers[fmt.Sprint(i)] = true, p
		}
		tries := map[*peer]int{}
		for d := time.Duration(0); d < day+time.Hour; d += firstRetry {
			top.takeTurn(at(d))
			for _, p := range top.peers {
				if tried, _ := p.try(at(d)); tried && d >= time.Hour {
					tries[p]++
				}
			}
		}
		total := 0
		for _, n := range tries {
			total += n
		}
		if len(tries) != count || total > 2*int(day/turnInterval)+2 {
			t.Errorf("of %d silent peers %d were tried, %d times in a day", count, len(tries), total)
		}
		now := at(day + time.Hour)
		top.noteSilence(&peer{}, now)
		for name, p := range top.peers {
			if !p.roundDue(now) {
				t.Errorf("peer %s of %d is not tried when another is heard again", name, count)
			}
		}
	}
}

// TestSearch: the local network is asked at the peer's own port, and never last, since WireGuard goes on with the last endpoint.
func TestSearch(t *testing.T) {
	p := unreachable()
	p.rounds = 1
	if got, want := p.newRound(nil, true), append([]netip.AddrPort{netip.AddrPortFrom(allHosts, 7072)}, p.want.Endpoints...); !slices.Equal(got, want) {
		t.Errorf("a round is %v, want %v", got, want)
	}
}

// TestNearbyTry: a silent neighbour is tried on the local network alone, and keeps its turn for a whole round.
func TestNearbyTry(t *testing.T) {
	uplinks := []uplink{{networks: []netip.Prefix{netip.MustParsePrefix("192.168.1.2/24")}}}
	far, near := unreachable(), unreachable()
	for i, p := range []*peer{far, near} {
		p.silent, p.rounds, p.endpoint = true, silentRounds, p.want.Endpoints[i]
	}
	far.startTry(at(0), uplinks, false)
	now := at(time.Hour)
	if far.nearbyDue(now, uplinks) || !near.nearbyDue(now, uplinks) {
		t.Fatal("want a try for the neighbour only")
	}
	near.startNearbyTry(now)
	if near.tried != near.endpoint || near.roundDue(now) || near.nearbyDue(near.tryUntil, uplinks) {
		t.Errorf("tried %s with %+v, want one try of %s", near.tried, near.tries, near.endpoint)
	}
	top := topology{peers: map[string]*peer{"far": far, "near": near}}
	top.takeTurn(now)
	if !near.roundDue(now) {
		t.Error("the neighbour has lost its turn")
	}
}

// A reply may wait for the lock while the next try discards the keys of its tunnel.
func TestReplyFromBeforeATryProvesNothing(t *testing.T) {
	for sent, want := range map[time.Duration]bool{-time.Millisecond: false, time.Millisecond: true} {
		p := unreachable()
		p.paths[direct].reset = at(0)
		m := &Mesh{topology: topology{peers: map[string]*peer{"b": p}}}
		m.up = true
		m.handleReply(probeReply{probe: probe{peer: "b", which: direct, at: at(sent)}})
		if got := p.alive(direct, time.Now()); got != want {
			t.Errorf("probe sent %s after the reset: alive = %t, want %t", sent, got, want)
		}
	}
}
