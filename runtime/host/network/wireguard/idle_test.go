package wireguard

import (
	"net/netip"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

// TestUpdateIdle: which direct tunnels a node keeps open when they have carried nothing for a while.
func TestUpdateIdle(t *testing.T) {
	for name, c := range map[string]struct {
		change         func(*topology, *peer)
		idle, keptOpen bool
	}{
		"through NAT":                 {func(*topology, *peer) {}, true, false},
		"only the peer is behind NAT": {func(t *topology, _ *peer) { t.want.BehindNAT = false }, true, false},
		"in use":                      {func(_ *topology, p *peer) { p.active = at(time.Second) }, false, true},
		"to the relay":                {func(_ *topology, p *peer) { p.essential = true }, false, true},
		"the relay does not reach it": {func(_ *topology, p *peer) { p.relayWorks = false }, false, true},
		"the relay is lost":           {func(t *topology, p *peer) { t.relayLost, p.relayWorks = true, false }, false, true},
		"no NAT":                      {func(t *topology, p *peer) { t.want.BehindNAT, p.want.BehindNAT = false, false }, false, false},
		"behind the same router":      {func(_ *topology, p *peer) { p.endpoint = netip.MustParseAddrPort("192.168.1.5:7072") }, false, false},
		"relayed":                     {func(_ *topology, p *peer) { p.relayed, p.paths[direct] = true, peerPath{} }, false, false},
	} {
		top := &topology{want: &host.MeshConfig{BehindNAT: true}, uplinks: []uplink{{networks: []netip.Prefix{netip.MustParsePrefix("192.168.1.9/24")}}}}
		p := &peer{want: host.MeshPeer{BehindNAT: true}, endpoint: netip.MustParseAddrPort("198.51.100.7:7072"), handshake: start}
		p.noteReply(direct, start)
		p.relayWorks = true
		c.change(top, p)
		if top.updateIdle(p, at(idleAfter)); p.idle != c.idle || p.keptOpen != c.keptOpen {
			t.Errorf("%s: idle %t, kept open %t", name, p.idle, p.keptOpen)
		}
	}
}
