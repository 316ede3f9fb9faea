package wireguard

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
)

// keepalive keeps a tunnel in the memory of a router, which forgets it after 30 s at the earliest.
const keepalive = 25 * time.Second

// configure gives a device its key and its peers. Peers that are right already are left alone.
func (m *Mesh) configure(which int) error {
	have, err := m.devices.get(which)
	if err != nil {
		return err
	}
	var c wgtypes.Config
	if key := m.rotation.keys.current(); have.PrivateKey != key {
		c.PrivateKey = &key
	}
	port := m.config.Port + which
	if have.ListenPort != port {
		c.ListenPort = &port
	}
	if mark := nftables.OutsideMark; have.FirewallMark != mark { // an endpoint may have the address of a task
		c.FirewallMark = &mark
	}
	want := m.directPeers()
	if which == relay {
		want = m.relayPeers()
	}
	c.Peers = changes(have.Peers, want)
	sameSettings := c.PrivateKey == nil && c.ListenPort == nil && c.FirewallMark == nil
	if sameSettings && len(c.Peers) == 0 {
		return nil
	}
	if err := m.devices.configure(which, c); err != nil {
		return fmt.Errorf("%w; if another program has UDP port %d, choose one with --mesh-port", err, port)
	}
	return nil
}

// directPeers returns the peers of the direct device.
func (t *topology) directPeers() (out []wgtypes.PeerConfig) {
	for _, w := range t.want.Peers {
		if p := t.peers[w.Name]; p != nil {
			out = append(out, t.directConfig(p, p.firstEndpoint(t.uplinks)))
			out = append(out, t.nextKeyConfig(p, direct)...)
		}
	}
	return out
}

// directConfig returns a peer of the direct device.
func (t *topology) directConfig(p *peer, at netip.AddrPort) wgtypes.PeerConfig {
	c := t.peerConfig(p.key, udp(at, direct), netip.PrefixFrom(p.want.Address, 32), p.want.Subnet)
	if !p.keptOpen {
		c.PersistentKeepaliveInterval = new(time.Duration)
	}
	return c
}

// relayPeers returns the peers of the relay device: all on the relay, and only the relay elsewhere.
func (t *topology) relayPeers() (out []wgtypes.PeerConfig) {
	for _, w := range t.want.Peers {
		p := t.peers[w.Name]
		if p == nil {
			continue
		}
		at := udp(p.firstEndpoint(t.uplinks), relay)
		switch t.want.Relay {
		case "":
			out = append(out, t.peerConfig(p.key, at, netip.PrefixFrom(w.Address, 32), w.Subnet))
			out = append(out, t.nextKeyConfig(p, relay)...)
		case w.Name:
			return append(t.nextKeyConfig(p, relay), t.peerConfig(p.key, at, t.want.Network))
		}
	}
	return out
}

// nextKeyConfig allows a peer to use its next key. Nothing is sent to that until the peer has used it.
func (t *topology) nextKeyConfig(p *peer, which int) []wgtypes.PeerConfig {
	if p.nextKey == (wgtypes.Key{}) {
		return nil
	}
	c := t.peerConfig(p.nextKey, udp(p.firstEndpoint(t.uplinks), which))
	c.PersistentKeepaliveInterval = new(time.Duration)
	return []wgtypes.PeerConfig{c}
}

func (t *topology) peerConfig(key wgtypes.Key, at *net.UDPAddr, allowed ...netip.Prefix) wgtypes.PeerConfig {
	var interval time.Duration
	if t.want.BehindNAT {
		interval = keepalive
	}
	return wgtypes.PeerConfig{PublicKey: key, Endpoint: at, PersistentKeepaliveInterval: &interval, ReplaceAllowedIPs: true, AllowedIPs: netsOf(allowed...)}
}

func netsOf(all ...netip.Prefix) (out []net.IPNet) {
	for _, a := range all {
		out = append(out, *netif.IPNet(a))
	}
	return out
}

// changes returns the steps from have to want. An existing peer keeps its endpoint, which may have changed since it was configured.
func changes(have []wgtypes.Peer, want []wgtypes.PeerConfig) (out []wgtypes.PeerConfig) {
	missing := map[wgtypes.Key]wgtypes.PeerConfig{}
	for _, w := range want {
		missing[w.PublicKey] = w
	}
	for _, h := range have {
		w, wanted := missing[h.PublicKey]
		delete(missing, h.PublicKey)
		switch {
		case !wanted:
			out = append(out, wgtypes.PeerConfig{PublicKey: h.PublicKey, Remove: true})
		case h.PersistentKeepaliveInterval != *w.PersistentKeepaliveInterval || !sameNets(h.AllowedIPs, w.AllowedIPs) || h.Endpoint == nil && w.Endpoint != nil:
			w.UpdateOnly = true
			if h.Endpoint != nil {
				w.Endpoint = nil
			}
			out = append(out, w)
		}
	}
	for _, w := range want { // in this order, and after the removals, since an address belongs to one peer only
		if _, is := missing[w.PublicKey]; is {
			out = append(out, w)
		}
	}
	return out
}

func sameNets(a, b []net.IPNet) bool {
	text := func(all []net.IPNet) (out []string) {
		for _, n := range all {
			out = append(out, n.String())
		}
		slices.Sort(out)
		return out
	}
	return slices.Equal(text(a), text(b))
}

// udp converts an endpoint for WireGuard; nil if there is none. The relay device uses the port after that of the direct one.
func udp(at netip.AddrPort, which int) *net.UDPAddr {
	if !at.IsValid() {
		return nil
	}
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(at.Addr(), at.Port()+uint16(which)))
}

func (t *topology) peerByKey(key wgtypes.Key) *peer {
	for _, p := range t.peers {
		if p.key == key {
			return p
		}
	}
	return nil
}

// endpointOf returns the endpoint of a peer in a device, or the zero value if it has none.
func endpointOf(x wgtypes.Peer) netip.AddrPort {
	if x.Endpoint == nil {
		return netip.AddrPort{}
	}
	at := x.Endpoint.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}
