package network

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"warren.io/warren/apis/meta"
)

// machine is what a node that listens on all addresses chooses its own from.
type machine struct {
	links map[string][]netip.Addr
	// detected is the answer of netif.DetectNodeAddress, or zero. It depends on where the other managers are, so a node that
	// always took it would follow any of them onto another link.
	detected netip.Addr
	// sourceFor returns the address from which packets to another one leave, or zero.
	sourceFor func(netip.Addr) netip.Addr
}

// home is the link that a node belongs to, and its last address there.
type home struct {
	link    string
	address netip.Addr
}

// anywhere is an address that no machine has (RFC 5737), so the route to it is the default route.
var anywhere = netip.AddrFrom4([4]byte{192, 0, 2, 1})

// choose returns the address of a node, and its home from now on. isAlone says that no other node depends on the
// address yet. The address is zero while the node has none that it may use. warrenctl help managers states these rules.
func (m machine) choose(last home, isAlone bool) (netip.Addr, home) {
	own := m.addressOn(last)
	switch {
	case isAlone && m.routedFrom(anywhere).IsValid():
		own = m.detected
	case own.IsValid():
		return own, home{last.link, own}
	case m.linkOf(last.address) != "": // the card has joined a bridge, or no link is recorded
		own = last.address
	case last.link == "":
		own = m.detected
	default:
		return m.substitute(last), last
	}
	return own, home{m.linkOf(own), own}
}

// addressOn returns the best address on the link of a home, or zero.
func (m machine) addressOn(h home) netip.Addr {
	own := m.links[h.link]
	for _, a := range []netip.Addr{m.detected, h.address} {
		if slices.Contains(own, a) {
			return a
		}
	}
	if i := slices.IndexFunc(own, func(a netip.Addr) bool { return a.Is6() == h.address.Is6() }); i >= 0 {
		return own[i]
	}
	return netip.Addr{}
}

// substitute returns the address of another link that leads to the network of a home, or zero.
func (m machine) substitute(h home) netip.Addr {
	if _, exists := m.links[h.link]; !exists { // the disk may be in another machine
		return cmp.Or(m.routedFrom(h.address), m.detected)
	}
	return m.routedFrom(h.address)
}

// routedFrom is sourceFor, without the routes through Warren's own links.
func (m machine) routedFrom(to netip.Addr) netip.Addr {
	if from := m.sourceFor(to); m.linkOf(from) != "" {
		return from
	}
	return netip.Addr{}
}

// linkOf returns the link that has an address, or "".
func (m machine) linkOf(a netip.Addr) string {
	for _, name := range meta.SortedKeys(m.links) {
		if slices.Contains(m.links[name], a) {
			return name
		}
	}
	return ""
}

func sourceFor(to netip.Addr) netip.Addr {
	if !to.IsValid() {
		return netip.Addr{}
	}
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9))) // sends nothing
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	from, _ := netip.ParseAddrPort(c.LocalAddr().String())
	return from.Addr()
}
