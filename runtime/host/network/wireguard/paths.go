package wireguard

import (
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/host"
)

const (
	// pathTimeout is how long a peer may take to reply until its path counts as broken. A peer behind a firewall that drops echoes gets
	// noEchoTimeout: WireGuard itself answers within 10 s of a packet.
	pathTimeout   = 3 * time.Second
	noEchoTimeout = 15 * time.Second
	// relayAfter is how long the direct path may take to reply until the relay is probed, too.
	relayAfter = time.Second
)

// peerPath is the state of one device as a path to a peer.
type peerPath struct {
	asked    time.Time // when a reply was first expected; zero if none is
	probed   time.Time // when the last probe for that reply was sent
	answered time.Time // when the peer was last heard on this path
	last     traffic   // counters of the device at the last look
	seen     bool      // there was a last look
	received time.Time // when the counter of received bytes last grew
	reset    time.Time // when the device last forgot the peer
}

// traffic is a number of bytes.
type traffic struct{ received, sent int64 }

func (t *traffic) add(more traffic) { t.received, t.sent = t.received+more.received, t.sent+more.sent }

func (w *peerPath) expectReply(now time.Time) {
	if w.asked.IsZero() {
		w.asked = now
	}
}

func (w *peerPath) noteReply(now time.Time) {
	w.asked, w.probed, w.answered = time.Time{}, time.Time{}, now
}

func (w *peerPath) waitingFor(now time.Time) time.Duration {
	if w.asked.IsZero() {
		return 0
	}
	return now.Sub(w.asked)
}

// alive reports whether the path has worked and no reply is overdue.
func (w *peerPath) alive(now time.Time, timeout time.Duration) bool {
	return !w.answered.IsZero() && w.waitingFor(now) < timeout
}

// peer is another node, as this one sees it.
type peer struct {
	want    host.MeshPeer
	key     wgtypes.Key
	nextKey wgtypes.Key // that it will switch to; zero if unknown
	ready   bool        // for the next key of this node
	paths   [2]peerPath
	pmtus   [2]pmtu
	noEcho  bool // it is alive and does not answer echoes
	relayed bool // the path in use
	silent  bool
	// essential means that no third node stands in for the tunnel: one of the two is the relay, or there is none.
	essential bool

	tried     netip.AddrPort // its endpoint in the direct device, right or wrong
	endpoint  netip.AddrPort // where its packets came from
	handshake time.Time
	rtt       time.Duration
	traffic   traffic // on both paths, including that before this process started
	calling   bool    // it begins handshakes with the relay device, without success yet

	nextKeyAt, confirmedAt time.Time // when nextKey became known, and when the peer was last told so

	preference preference

	tries
	idleness
}

// way returns the path that packets to the peer take while there are any.
func (p *peer) way() int {
	if p.relayed {
		return relay
	}
	return direct
}

// current returns the device that the next packet to the peer leaves by.
func (p *peer) current() int {
	if p.idle {
		return relay
	}
	return p.way()
}

func (p *peer) timeout() time.Duration {
	if p.noEcho {
		return noEchoTimeout
	}
	return pathTimeout
}

func (p *peer) alive(which int, now time.Time) bool { return p.paths[which].alive(now, p.timeout()) }

// choosePath selects the direct path while it works, otherwise the relay. Whether that works cannot be known before both ends use it, since the
// other end's replies take the path that it has chosen.
func (p *peer) choosePath(now time.Time) (changed bool) {
	relayed, silent := p.relayed, p.silent
	grace := p.timeout()
	if p.paths[direct].answered.IsZero() {
		grace = relayAfter
	}
	switch {
	case p.alive(direct, now):
		p.relayed = false
	case p.paths[direct].waitingFor(now) >= grace:
		p.relayed = true
	}
	p.silent = p.paths[direct].waitingFor(now) >= p.timeout() && !p.alive(relay, now)
	return relayed != p.relayed || silent != p.silent
}

// noteTraffic notes that the peer was heard, but not by a reply to an echo.
func (p *peer) noteTraffic(which int, now time.Time) {
	if p.paths[which].waitingFor(now) >= pathTimeout {
		p.noEcho = true // until it answers one
	}
	p.noteReply(which, now)
}

// noteReply notes that the peer was heard on a path.
func (p *peer) noteReply(which int, now time.Time) {
	if which == direct {
		if !p.alive(direct, now) {
			p.active = now
		}
		p.tries = tries{}
	}
	p.paths[which].noteReply(now)
}

// endpoints returns the endpoints of the peer: those on the preferred network, on other local ones, and the rest.
func (p *peer) endpoints(uplinks []uplink) []netip.AddrPort {
	var preferred, near, far []netip.AddrPort
	for _, at := range p.want.Endpoints {
		switch {
		case p.isPreferred(at):
			preferred = append(preferred, at)
		case onSameNetwork(uplinks, at):
			near = append(near, at)
		default:
			far = append(far, at)
		}
	}
	return slices.Concat(preferred, near, far)
}

func (p *peer) firstEndpoint(uplinks []uplink) netip.AddrPort {
	if all := p.endpoints(uplinks); len(all) > 0 {
		return all[0]
	}
	return netip.AddrPort{}
}

func (p *peer) state(relayName string) host.PeerState {
	return host.PeerState{Name: p.want.Name, Endpoint: p.endpoint, Relayed: p.relayed && relayName != "" && relayName != p.want.Name, Silent: p.silent,
		Handshake: p.handshake, Received: p.traffic.received, Sent: p.traffic.sent,
		RTT: p.rtt, MTU: p.pmtus[p.way()].found}
}
