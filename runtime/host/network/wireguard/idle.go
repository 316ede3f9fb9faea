package wireguard

import (
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/internal/delay"
)

// A tunnel through NAT stays open only as long as packets pass it, and keepalives with their handshakes cost 0.45 MB a day. So only the tunnels
// to the relay are always kept open. Any other becomes idle when it has carried no data for a while: its route goes to the relay, which carries the
// next packets while the tunnel opens again. Without a relay that works, no tunnel is idle.

// idleAfter is how long after its last packet a path counts as unused.
const idleAfter = time.Minute

// idleness is what decides whether the direct tunnel to a peer is kept open.
type idleness struct {
	active   time.Time // when the direct tunnel last carried data
	used     time.Time // when a packet to the peer last left by the relay, other than a probe
	idle     bool
	keptOpen bool // by keepalives of this node

	relayWorks    bool // the peer has answered a probe that the present relay carried
	relayTests    int
	nextRelayTest time.Time
}

// throughNAT reports whether a router may forget the direct tunnel to a peer.
func (t *topology) throughNAT(p *peer) bool {
	if t.want.BehindNAT && p.want.BehindNAT {
		return !onSameNetwork(t.uplinks, p.endpoint)
	}
	return t.want.BehindNAT || p.want.BehindNAT
}

// keepsOpen reports whether this node sends keepalives through the direct tunnel to a peer.
func (t *topology) keepsOpen(p *peer, now time.Time) bool {
	switch {
	case !t.want.BehindNAT || p.essential:
		return t.want.BehindNAT
	case !t.throughNAT(p):
		return false
	case t.relayLost: // nobody can ask the peer to try at the same time, so both keep trying what has worked before
		return !p.handshake.IsZero()
	}
	return !p.idle && p.alive(direct, now)
}

// updateIdle decides whether the direct tunnel to a peer is idle. It reports whether the route or the keepalive has to change.
func (t *topology) updateIdle(p *peer, now time.Time) (changed bool) {
	unused := !p.relayed && now.Sub(p.active) >= idleAfter
	idle := unused && p.relayWorks && !p.essential && t.throughNAT(p)
	if unused && !idle && p.idle {
		p.testDirect(now)
	}
	was := p.idleness
	p.idle = idle
	p.keptOpen = t.keepsOpen(p, now)
	return was.idle != p.idle || was.keptOpen != p.keptOpen
}

// testDirect makes the direct path be probed. That an idle one has worked says nothing.
func (p *peer) testDirect(now time.Time) {
	if p.idle {
		p.paths[direct].answered = time.Time{}
	}
	p.paths[direct].expectReply(now)
}

// testRelay finds out whether the relay could stand in for the direct tunnel to a peer.
func (m *Mesh) testRelay(p *peer, now time.Time) {
	if p.relayWorks || p.essential || m.relayLost || !m.throughNAT(p) || !p.alive(direct, now) || now.Before(p.nextRelayTest) {
		return
	}
	p.relayTests++
	p.nextRelayTest = now.Add(delay.Backoff(p.relayTests, pathTimeout, maxRetry))
	m.probe(p, relay, pingText, 0)
}

// checkRelay makes the relay be probed.
func (t *topology) checkRelay(now time.Time) {
	if p := t.peers[t.want.Relay]; p != nil {
		p.paths[direct].expectReply(now)
	}
}

// forgetRelay is called when the relay is lost, or is another node.
func (t *topology) forgetRelay() {
	for _, p := range t.peers {
		p.relayWorks, p.relayTests, p.nextRelayTest = false, 0, time.Time{}
	}
}

// watchRelay notices when the relay is lost. An idle mesh would take minutes for that, the node's connection to the managers takes seconds.
func (m *Mesh) watchRelay(now time.Time) {
	if disconnected := m.config.Disconnected(); disconnected != m.disconnected {
		m.checkRelay(now)
		if m.disconnected = disconnected; !disconnected {
			m.retrySilent()
		}
	}
	p := m.peers[m.want.Relay]
	lost := p == nil || p.silent
	if lost && !m.relayLost {
		m.forgetRelay()
	}
	if m.relayLost = lost; !lost && p.endpoint.Addr() != m.relayAt {
		m.followRelay(p)
	}
}

// followRelay gives the relay device the address at which the direct device has found the relay. It would not find that itself if this node has
// a new address, too.
func (m *Mesh) followRelay(p *peer) {
	d, err := m.devices.get(relay)
	if err != nil {
		return
	}
	m.relayAt = p.endpoint.Addr()
	for _, x := range d.Peers {
		if x.PublicKey != p.key || !p.endpoint.IsValid() || endpointOf(x).Addr() == m.relayAt {
			continue
		}
		c := wgtypes.PeerConfig{PublicKey: p.key, UpdateOnly: true, Endpoint: udp(p.endpoint, relay)}
		if err := m.devices.configure(relay, wgtypes.Config{Peers: []wgtypes.PeerConfig{c}}); err != nil {
			m.config.Log.Error(err, "cannot follow the relay to its new address", "node", p.want.Name)
		}
		m.probe(p, relay, pingText, 0)
	}
}
