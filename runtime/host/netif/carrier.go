package netif

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// alwaysRunning are the types of links whose state says nothing about the machine's connection.
var alwaysRunning = []string{"tuntap", "tun", "wireguard", "dummy", "can", "vcan", "ipip", "sit", "gre", "vxlan"}

// IsUnplugged reports whether this machine has links to other machines, and none of them has a carrier. own is the
// address at which nodes reach it: they may be guests on one of its bridges, or use its loopback.
func IsUnplugged(own netip.Addr) bool {
	links, err := List(netlink.LinkList)
	if err != nil {
		return false
	}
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
