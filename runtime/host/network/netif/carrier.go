package netif

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// alwaysRunning are the types of links whose state says nothing about the machine's connection.
var alwaysRunning = []string{"tuntap", "tun", "wireguard", "dummy", "can", "vcan", "ipip", "sit", "gre", "vxlan"}

// Carrier tells whether the address at which other nodes reach this machine is cut off. It remembers the links that
// have it, since a DHCP client removes it when the carrier is lost.
type Carrier struct {
	own netip.Addr

	mu      sync.Mutex
	holders []string
}

// NewCarrier returns the Carrier of an address, which may be zero. link is where that was last, or "".
func NewCarrier(own netip.Addr, link string) *Carrier {
	c := &Carrier{own: own}
	if link != "" {
		c.holders = []string{link}
	}
	return c
}

// Update notes which links have the address. Call it whenever addresses change.
func (c *Carrier) Update() {
	all, _ := Uplinks() // without them nothing has changed
	c.remember(all)
}

func (c *Carrier) remember(uplinks map[string][]netip.Addr) {
	var holders []string
	for name, addresses := range uplinks {
		if slices.Contains(addresses, c.own) {
			holders = append(holders, name)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(holders) > 0 {
		c.holders = holders
	}
}

// IsLost reports whether the links that last had the address are gone or have no carrier. If the address belongs to no
// network card, as with NAT or a VPN, all links count.
func (c *Carrier) IsLost() bool {
	links, err := List(netlink.LinkList)
	return err == nil && c.isLost(links)
}

// IsUnplugged reports whether no link to other machines has a carrier.
func (c *Carrier) IsUnplugged() bool {
	links, err := List(netlink.LinkList)
	return err == nil && allUnplugged(links, c.own)
}

func (c *Carrier) isLost(links []netlink.Link) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range links {
		switch {
		case !slices.Contains(c.holders, l.Attrs().Name):
		case slices.Contains(alwaysRunning, l.Type()):
			return allUnplugged(links, c.own)
		case l.Attrs().RawFlags&unix.IFF_RUNNING != 0:
			return false
		}
	}
	return len(c.holders) > 0 || allUnplugged(links, c.own)
}

// allUnplugged reports whether this machine has links to other machines, and none of them has a carrier. own is the
// address at which nodes reach it: they may be guests on one of its bridges, or use its loopback.
func allUnplugged(links []netlink.Link, own netip.Addr) bool {
	hasUplink := false
	for _, l := range links {
		if slices.Contains(alwaysRunning, l.Type()) {
			continue
		}
		isUplink := IsUplink(l.Attrs().Name)
		hasUplink = hasUplink || isUplink && len(l.Attrs().HardwareAddr) > 0
		if l.Attrs().RawFlags&unix.IFF_RUNNING != 0 && (isUplink || reaches(l, own)) {
			return false
		}
	}
	return hasUplink
}

// reaches reports whether an address is in a network of a link.
func reaches(l netlink.Link, address netip.Addr) bool {
	all, _ := netlink.AddrList(l, netlink.FAMILY_ALL) // a link that is gone reaches nothing
	return slices.ContainsFunc(all, func(a netlink.Addr) bool { return a.Contains(address.AsSlice()) })
}
