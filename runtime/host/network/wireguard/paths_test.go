package wireguard

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/host"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(d time.Duration) time.Time { return start.Add(d) }

// TestDecide simulates events on the two paths to a peer.
func TestDecide(t *testing.T) {
	type event struct {
		at              time.Duration
		do              func(p *peer, now time.Time)
		relayed, silent bool
	}
	nothing := func(*peer, time.Time) {}
	ask := func(p *peer, now time.Time) { p.paths[direct].expectReply(now) }
	hear := func(p *peer, now time.Time) { p.paths[direct].noteReply(now) }
	byRelay := func(p *peer, now time.Time) { p.paths[relay].noteReply(now) }
	for name, events := range map[string][]event{
		"it answers directly": {{0, ask, false, false}, {time.Second / 2, hear, false, false}, {time.Hour, nothing, false, false}},
		"only the relay works": {{0, ask, false, false}, {time.Second, nothing, true, false}, {2 * time.Second, byRelay, true, false},
			{time.Hour, nothing, true, false}, {time.Hour, hear, false, false}},
		"nothing works": {{0, ask, false, false}, {time.Second, nothing, true, false}, {4 * time.Second, nothing, true, true}, {5 * time.Second, hear, false, false}},
		"the direct way breaks": {{0, hear, false, false}, {time.Minute, ask, false, false}, {time.Minute + 2*time.Second, byRelay, false, false},
			{time.Minute + 3*time.Second, nothing, true, false}},
	} {
		p := &peer{}
		for i, e := range events {
			e.do(p, at(e.at))
			if p.choosePath(at(e.at)); p.relayed != e.relayed || p.silent != e.silent {
				t.Errorf("%s, step %d: relayed %t, silent %t", name, i, p.relayed, p.silent)
			}
		}
	}
}

// TestDeaf: a peer that does not answer echoes gets the time that WireGuard itself needs to answer.
func TestDeaf(t *testing.T) {
	p := &peer{}
	p.paths[direct].noteReply(at(0))
	p.paths[direct].expectReply(at(time.Second))
	p.noteTraffic(direct, at(11*time.Second))
	p.paths[direct].expectReply(at(20 * time.Second))
	if p.choosePath(at(30 * time.Second)); p.relayed || p.silent {
		t.Error("10 s of silence of one that answers no echo count")
	}
	if p.choosePath(at(36 * time.Second)); !p.relayed || !p.silent {
		t.Error("16 s of silence do not count")
	}
}

func TestOrder(t *testing.T) {
	far, near := netip.MustParseAddrPort("198.51.100.7:40000"), netip.MustParseAddrPort("192.168.1.5:7072")
	p := &peer{want: host.MeshPeer{Endpoints: []netip.AddrPort{far, near}}}
	home := []uplink{{networks: []netip.Prefix{netip.MustParsePrefix("192.168.1.9/24")}}}
	if got := p.endpoints(home); !slices.Equal(got, []netip.AddrPort{near, far}) {
		t.Errorf("a neighbour is tried at %v", got)
	}
	if got := p.endpoints(nil); !slices.Equal(got, []netip.AddrPort{far, near}) {
		t.Errorf("one that is away is tried at %v", got)
	}
	p.tried = near
	if got := p.newRound(home, false); !slices.Equal(got, []netip.AddrPort{far, near}) {
		t.Errorf("after a try at the first endpoint, a round is %v", got)
	}
}

// look simulates a path for some seconds, with some bytes sent in each, that passes packets up to a size.
func (s *pmtu) look(now time.Time, seconds int, sent int64, carries int) (end time.Time, asked int) {
	for range 2 * seconds {
		for _, n := range s.next(now, 1420) {
			if asked++; n <= carries {
				s.largest = max(s.largest, n)
			}
		}
		s.sent += sent / 2
		now = now.Add(time.Second / 2)
	}
	return now, asked
}

func TestSize(t *testing.T) {
	for carries, want := range map[int]int{1500: 1420, 1420: 1420, 1390: 1372, 600: 576, 100: 0} {
		var s pmtu
		if s.look(start, 10, 0, carries); s.found != want || s.state != settled && want > 0 {
			t.Errorf("a way that carries %d: found %d", carries, s.found)
		}
	}
	if s := (&pmtu{found: 1420}); s.route(1420) != 0 {
		t.Error("a way of full size needs no word to the kernel")
	}
}

// TestSizeWhileOpening: the first probes are lost, as is everything sent before a tunnel is open.
func TestSizeWhileOpening(t *testing.T) {
	var s pmtu
	now, _ := s.look(start, 5, 0, 0)
	if s.look(now, 10, 0, 1500); s.found != 1420 {
		t.Errorf("10 s after the tunnel is open: found %d", s.found)
	}
	s = pmtu{}
	if _, asked := s.look(start, 24*3600, 0, 0); asked > 2000 {
		t.Errorf("one that never answers was asked %d times a day", asked)
	}
}

// TestSizeChanges: the MTU of a path becomes smaller while it is used, and larger again.
func TestSizeChanges(t *testing.T) {
	var s pmtu
	now, _ := s.look(start, 10, 0, 1500)
	now, asked := s.look(now, 3600, 0, 1300)
	if asked > 0 || s.found != 1420 {
		t.Errorf("a way that is not used was asked %d times, found %d", asked, s.found)
	}
	if now, _ = s.look(now, 10, 1<<20, 1300); s.found != 1280 {
		t.Errorf("10 s after a way that is used carries 1300: found %d", s.found)
	}
	if now, _ = s.look(now, 60, 1<<20, 0); s.found != 1280 {
		t.Errorf("a way that carries nothing says nothing of sizes; found %d", s.found)
	}
	if now, _ = s.look(now, 700, 1<<20, 1500); s.found != 1420 {
		t.Errorf("12 minutes after a way carries all again: found %d", s.found)
	}
	if s.look(now, 3600, 1<<20, 1500); s.found != 1420 {
		t.Errorf("later: found %d", s.found)
	}
}

// TestChanges: an existing peer keeps its endpoint, and a new one gets addresses only after the peers that lose them.
func TestChanges(t *testing.T) {
	zero, old, other, fresh := time.Duration(0), wgtypes.Key{1}, wgtypes.Key{2}, wgtypes.Key{3}
	net := netip.MustParsePrefix("10.0.2.0/24")
	config := func(k wgtypes.Key) wgtypes.PeerConfig {
		return wgtypes.PeerConfig{PublicKey: k, PersistentKeepaliveInterval: &zero, Endpoint: udp(netip.MustParseAddrPort("192.0.2.1:7072"), relay), AllowedIPs: netsOf(net)}
	}
	have := []wgtypes.Peer{{PublicKey: old, AllowedIPs: netsOf(net), Endpoint: udp(netip.MustParseAddrPort("192.0.2.9:1"), direct)}, {PublicKey: other}}
	if got := changes(have, []wgtypes.PeerConfig{config(old), config(other)}); len(got) != 1 || got[0].PublicKey != other || !got[0].UpdateOnly {
		t.Errorf("what is right is touched: %+v", got)
	}
	got := changes(have, []wgtypes.PeerConfig{config(fresh)})
	if len(got) != 3 || !got[0].Remove || !got[1].Remove || got[2].PublicKey != fresh || got[2].Endpoint.Port != 7073 {
		t.Errorf("a peer with another key: %+v", got)
	}
}

// TestTraffic: the counters never decrease when a peer is recreated or removed.
func TestTraffic(t *testing.T) {
	key, now := wgtypes.Key{1}, start
	m := &Mesh{topology: topology{peers: map[string]*peer{"b": {key: key}}, want: &host.MeshConfig{}}}
	moved := func(received, sent int64) traffic {
		now = now.Add(time.Second)
		m.updateTraffic(direct, []wgtypes.Peer{{PublicKey: key, ReceiveBytes: received, TransmitBytes: sent}}, true, now)
		return m.counters.total
	}
	for i, step := range []struct{ received, sent, in, out int64 }{
		{5000, 7000, 0, 0}, // from before this process started
		{6000, 7000, 1000, 0},
		{500, 100, 1500, 100}, // the device was recreated
		{500, 300, 1500, 300},
	} {
		if got := moved(step.received, step.sent); got != (traffic{step.in, step.out}) {
			t.Errorf("step %d: counted %+v, want %d and %d", i, got, step.in, step.out)
		}
	}
	if p := m.peers["b"]; p.traffic != (traffic{6500, 7300}) {
		t.Errorf("with b alone: %+v", p.traffic)
	}
	delete(m.peers, "b")
	if got := moved(500, 300); got != (traffic{1500, 300}) {
		t.Errorf("when b has left: %+v", got)
	}
}

// TestExpectReply: data and handshakes are answered, empty messages are not.
func TestExpectReply(t *testing.T) {
	for what, x := range map[string]struct {
		sent int64
		data bool
		want bool
	}{"one confirmation": {emptyMessage, true, false}, "two": {2 * emptyMessage, false, false}, "a ping": {4 * emptyMessage, true, true},
		"handshakes": {3 * firstMessage, false, true}} {
		p := &peer{key: wgtypes.Key{1}}
		p.paths[direct] = peerPath{answered: start, last: traffic{1000, 1000}, seen: true}
		m := &Mesh{topology: topology{peers: map[string]*peer{"b": p}, want: &host.MeshConfig{}}}
		m.updateTraffic(direct, []wgtypes.Peer{{PublicKey: p.key, ReceiveBytes: 1000, TransmitBytes: 1000 + x.sent}}, x.data, at(time.Second))
		if got := !p.paths[direct].asked.IsZero(); got != x.want {
			t.Errorf("after %s a reply is expected: %t", what, got)
		}
	}
}

// TestTunnelOfEarlierProcess: a tunnel that is in use is not given up sooner because warren has started, however long that took.
func TestTunnelOfEarlierProcess(t *testing.T) {
	for name, c := range map[string]struct {
		handshake     time.Time
		relayed, kept bool
	}{
		"in use":           {handshake: at(-time.Minute), kept: true},
		"never opened":     {},
		"behind the relay": {handshake: at(-time.Minute), relayed: true},
	} {
		p := &peer{key: wgtypes.Key{1}, relayed: c.relayed}
		p.paths[direct].expectReply(at(-5 * time.Second)) // since then the routes and rules were set
		m := &Mesh{topology: topology{peers: map[string]*peer{"b": p}, want: &host.MeshConfig{}}}
		device := []wgtypes.Peer{{PublicKey: p.key, ReceiveBytes: 1000, TransmitBytes: 1000, LastHandshakeTime: c.handshake}}
		m.updateTraffic(direct, device, true, at(0))
		p.choosePath(at(pathTimeout - 1))
		if kept := !p.relayed && !p.silent && !p.mayReset(at(pathTimeout-1)); kept != c.kept {
			t.Errorf("%s: kept = %t, want %t", name, kept, c.kept)
		}
		if p.choosePath(at(pathTimeout)); !p.relayed || !p.mayReset(at(pathTimeout)) {
			t.Errorf("%s: kept without a reply", name)
		}
	}
}
