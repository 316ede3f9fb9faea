package wireguard

import (
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/internal/delay"
)

// A peer that is not reached directly is tried in rounds, each of all its endpoints. Tries cost bytes, so after the first rounds they go on only
// while packets are sent to the peer. Nothing is sent to a silent one, so silent peers take turns instead.

const (
	endpointTimeout = 2 * time.Second // how long an endpoint is tried
	// maxTryTime is how much of a look goes to tries. Replies wait meanwhile; on a slow machine they would seem lost, and cause more tries.
	maxTryTime = 200 * time.Millisecond
	// firstRounds follow each other at once. Then the wait is firstRetry, and doubles up to maxRetry.
	firstRounds = 3
	firstRetry  = 15 * time.Second
	maxRetry    = 10 * time.Minute
	// silentRounds is how often a silent peer is tried before it has to wait for its turn.
	silentRounds = firstRounds + 3
	// turnInterval is the time between two turns, or turnShare for each node if that is more: a silent node is tried by all the others.
	turnInterval = time.Minute
	turnShare    = 6 * time.Second
)

// allHosts reaches the machines of the local network. Only the peer that a handshake is meant for can read it, and answers from its address.
var allHosts = netip.AddrFrom4([4]byte{224, 0, 0, 1})

// tries is the state of the search for a direct path to a peer.
type tries struct {
	round     []netip.AddrPort // the endpoints that the present round has left
	rounds    int              // since the peer was last heard directly
	tryUntil  time.Time        // end of the present try
	lastRound time.Time        // when it began
	nextRound time.Time
	once      bool // a round is due, whatever the backoff says
	invited   bool // the peer has asked for that round, and is not asked back: the two would never slow down
	repeating bool // WireGuard repeats the handshake of the last try
}

// resetTries makes the direct path be tried anew, because something has changed.
func (t *tries) resetTries() { t.round, t.rounds, t.nextRound = nil, 0, time.Time{} }

// trying reports whether an endpoint is being tried.
func (t *tries) trying(now time.Time) bool { return now.Before(t.tryUntil) }

// invite makes a round follow, since the peer tries to reach this node.
func (p *peer) invite(now time.Time) {
	if p.paths[direct].expectReply(now); !p.alive(direct, now) && !p.trying(now) {
		p.once, p.invited = true, true
	}
}

// mayReset reports whether the peer may be recreated in the direct device. That would lose a handshake that has just begun to succeed: the other
// end would go on with keys that this one has forgotten.
func (p *peer) mayReset(now time.Time) bool {
	d := &p.paths[direct]
	return !p.alive(direct, now) && !p.trying(now) && d.waitingFor(now) >= relayAfter && now.Sub(d.received) >= relayAfter
}

// roundDue reports whether a round goes on, or begins by a time.
func (p *peer) roundDue(by time.Time) bool {
	wanted := p.rounds < firstRounds || p.silent && p.rounds < silentRounds || p.essential || by.Sub(p.used) < idleAfter
	return len(p.round) > 0 || p.once || wanted && !p.nextRound.After(by)
}

// startTry returns the next endpoint, and whether to ask the peer to try as well. search adds the local network to a round.
func (p *peer) startTry(now time.Time, uplinks []uplink, search bool) (at netip.AddrPort, ask bool) {
	if len(p.round) == 0 {
		p.round, p.lastRound = p.newRound(uplinks, search), now
	}
	at, ask = p.round[0], !p.invited
	p.round, p.tryUntil, p.repeating = p.round[1:], now.Add(endpointTimeout), true
	if len(p.round) > 0 {
		return at, ask
	}
	p.rounds++
	p.once, p.invited, p.nextRound = false, false, p.tryUntil
	longest := maxRetry
	if p.silent && p.essential {
		longest = turnInterval
	}
	if p.rounds >= firstRounds {
		p.nextRound = p.tryUntil.Add(delay.Backoff(p.rounds-firstRounds+1, firstRetry, longest))
	}
	return at, ask
}

// newRound returns the endpoints, beginning after the one in the device.
func (p *peer) newRound(uplinks []uplink, search bool) []netip.AddrPort {
	all := p.endpoints(uplinks)
	if len(all) == 0 {
		return []netip.AddrPort{p.tried}
	}
	i := slices.Index(all, p.tried) + 1
	round := slices.Concat(all[i:], all[:i])
	if search && p.rounds > 0 {
		round = slices.Insert(round, 0, netip.AddrPortFrom(allHosts, p.want.Endpoints[len(all)-1].Port())) // the last is one of its own
	}
	return round
}

// tryDirect tries the next endpoint of a peer that is not reached directly, or ends the last try.
func (m *Mesh) tryDirect(p *peer, now time.Time) {
	began := time.Now()
	defer func() { m.tryTime += time.Since(began) }()
	if !p.mayReset(now) || m.tryTime > maxTryTime {
		return
	}
	round := p.roundDue(now)
	nearby := m.disconnected && p.nearbyDue(now, m.uplinks)
	over := p.repeating && !p.keptOpen && !p.roundDue(now.Add(firstRetry))
	switch {
	case !round && !nearby && !over:
	case m.heardSinceLook(p):
		p.paths[direct].received = now
		m.counters.readAt = time.Time{}
	case round:
		at, ask := p.startTry(now, m.uplinks, m.needsSearch(p))
		p.tried = at
		m.resetPeer(p, direct, m.directConfig(p, at)) // WireGuard would wait 5 s between two first messages, but not with a new peer
		if ask {
			m.probe(p, relay, tryDirectText, 0) // many routers accept packets only from where something was sent to
		} else if p.silent {
			m.probe(p, relay, pingText, 0)
		}
	case nearby:
		p.startNearbyTry(now)
		m.resetPeer(p, direct, m.directConfig(p, p.tried))
	case over: // WireGuard would go on for 90 s
		p.repeating = false
		m.resetPeer(p, direct, m.directConfig(p, p.tried))
	}
}

// heardSinceLook reports whether the direct device has received something from a peer since its counters were read.
// Both ends try in step, so the peer's handshake tends to arrive just when this end is about to move on.
func (m *Mesh) heardSinceLook(p *peer) bool {
	d, err := m.devices.get(direct)
	return err == nil && slices.ContainsFunc(d.Peers, func(x wgtypes.Peer) bool {
		return x.PublicKey == p.key && x.ReceiveBytes > p.paths[direct].last.received
	})
}

// needsSearch reports whether to search the local network for a peer. If the relay is silent, all machines may have
// got new addresses, and nobody can tell this node of them. The relay may also be gone, or be this node, so a node
// without managers searches for the others, too. Nobody can find a successor by its key, so it searches for those that
// it has not met.
func (m *Mesh) needsSearch(p *peer) bool {
	if !p.silent {
		return false
	}
	isolated := m.relayLost && m.disconnected
	unmet := m.config.Successor && p.handshake.IsZero()
	return p.want.Name == m.want.Relay || (isolated || unmet) && !p.want.BehindNAT
}

// takeTurn gives a round to the silent peer that has waited longest, if it is time.
func (t *topology) takeTurn(now time.Time) {
	if now.Sub(t.lastTurn) < max(turnInterval, time.Duration(len(t.peers))*turnShare) {
		return
	}
	var next *peer
	for _, p := range t.peers {
		if p.silent && !p.essential && (next == nil || p.lastRound.Before(next.lastRound)) {
			next = p
		}
	}
	if t.lastTurn = now; next != nil {
		next.once = true
	}
}

// retrySilent gives all silent peers a round, since what kept them from answering may be gone.
func (t *topology) retrySilent() {
	for _, p := range t.peers {
		p.once = p.once || p.silent
	}
}

// noteSilence is called when a peer has fallen silent, or is heard again. The cause may concern others.
func (t *topology) noteSilence(p *peer, now time.Time) {
	if p.silent {
		p.resetTries()
		t.checkRelay(now)
		return
	}
	p.once = p.relayed
	t.retrySilent()
}
