package wireguard

import (
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/internal/delay"
)

// Two nodes may share several networks, such as a private cable and the office LAN. A node prefers the one by which it
// has joined. WireGuard answers to where packets come from, so only one of the two may insist: the one with the higher
// number, which has usually joined later. The other one begins with that node's first endpoint, and then follows.

const (
	// preferredProbeInterval is how often the preferred network is probed while a tunnel uses another one.
	preferredProbeInterval = 4 * time.Second
	// moveTimeout is how long packets may be lost on a network that passes echoes, but not the tunnel.
	moveTimeout = 200 * time.Millisecond
	// maxMovePause is the longest time between two such attempts.
	maxMovePause = 24 * time.Hour
	// outsideTunnels is in place of the device of a probe that goes to an endpoint.
	outsideTunnels = -1
)

// preference is the state of moving a tunnel to the preferred network.
type preference struct {
	network   netip.Prefix // invalid if the peer decides, or this node has no preference
	nextProbe time.Time
	moves     int // that have not lasted
}

// preferredNetwork returns this node's address in the first network of its links that the configuration points to.
func (m *Mesh) preferredNetwork() netip.Prefix {
	var hints []netip.Addr
	for _, at := range m.config.Endpoints {
		hints = append(hints, at.Addr())
	}
	for _, hint := range append(hints, m.config.Preferred...) {
		for _, u := range m.uplinks {
			if i := slices.IndexFunc(u.networks, func(n netip.Prefix) bool { return n.Contains(hint) }); i >= 0 {
				return u.networks[i]
			}
		}
	}
	return netip.Prefix{}
}

// ownEndpoints returns where others may reach this node, the best first.
func (m *Mesh) ownEndpoints() []netip.AddrPort {
	first := m.config.Endpoints
	preferred := netip.AddrPortFrom(m.preferredNetwork().Addr(), uint16(m.config.Port))
	if preferred.IsValid() && !slices.Contains(first, preferred) {
		first = append(slices.Clip(first), preferred)
	}
	return endpoints(first, m.uplinks, m.config.Port)
}

func (m *Mesh) updatePreference(p *peer) {
	p.preference.network = netip.Prefix{}
	if p.want.Address.Less(m.want.Address) {
		p.preference.network = m.preferredNetwork()
	}
}

func (p *peer) isPreferred(at netip.AddrPort) bool { return p.preference.network.Contains(at.Addr()) }

// betterEndpoint returns the peer's endpoint in the preferred network, if the tunnel works on another local network.
// A peer that is reached through a router may be at another site with the same addresses.
func (p *peer) betterEndpoint(uplinks []uplink, now time.Time) (netip.AddrPort, bool) {
	i := slices.IndexFunc(p.want.Endpoints, p.isPreferred)
	worksNearby := p.alive(direct, now) && onSameNetwork(uplinks, p.endpoint)
	if i < 0 || !worksNearby || p.isPreferred(p.endpoint) {
		return netip.AddrPort{}, false
	}
	return p.want.Endpoints[i], true
}

// probePreferred finds out whether the preferred network is back, without disturbing the tunnel.
func (m *Mesh) probePreferred(p *peer, now time.Time) {
	if now.Before(p.preference.nextProbe) {
		return
	}
	if p.isPreferred(p.endpoint) {
		p.preference.moves = 0
	}
	if at, ok := p.betterEndpoint(m.uplinks, now); ok && at.Addr().Is4() {
		p.preference.nextProbe = now.Add(preferredProbeInterval)
		q := probe{peer: p.want.Name, which: outsideTunnels}
		_ = m.prober.send(q, 0, p.preference.network.Addr(), at.Addr(), "") // fails while the link is down
	}
}

// moveToPreferred sends the packets of a tunnel by the preferred network, where the peer has just answered an echo.
func (m *Mesh) moveToPreferred(p *peer, now time.Time) {
	at, ok := p.betterEndpoint(m.uplinks, now)
	if !ok {
		return
	}
	p.preference.moves++
	p.preference.nextProbe = now.Add(delay.Backoff(p.preference.moves, preferredProbeInterval, maxMovePause))
	before := p.endpoint
	m.setEndpoint(p, at)
	time.AfterFunc(moveTimeout, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.ctx.Err() == nil && m.up && p.paths[direct].answered.Before(now) {
			m.setEndpoint(p, before)
		}
	})
}

// setEndpoint keeps the keys of the tunnel. The probe makes the peer follow.
func (m *Mesh) setEndpoint(p *peer, at netip.AddrPort) {
	c := wgtypes.PeerConfig{PublicKey: p.key, UpdateOnly: true, Endpoint: udp(at, direct)}
	if err := m.devices.configure(direct, wgtypes.Config{Peers: []wgtypes.PeerConfig{c}}); err != nil {
		m.config.Log.Error(err, "cannot move a tunnel to another network", "node", p.want.Name)
	}
	m.probe(p, direct, pingText, 0)
}
