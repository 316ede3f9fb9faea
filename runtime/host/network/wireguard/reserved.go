package wireguard

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

// reservedAddress is an address or a gateway of this machine. The mesh would cut the machine off by taking it.
type reservedAddress struct {
	address    netip.Addr
	role, link string
}

type reservedAddresses []reservedAddress

// readReserved returns the reserved addresses, and whether a tunnel has the mesh address already.
func readReserved(h *netlink.Handle, mesh netip.Addr) (all reservedAddresses, joined bool, err error) {
	links, linkErr := netif.List(h.LinkList)
	addresses, addressErr := netif.List(func() ([]netlink.Addr, error) { return h.AddrList(nil, netlink.FAMILY_V4) })
	routes, routeErr := netif.List(func() ([]netlink.Route, error) { return h.RouteList(nil, netlink.FAMILY_V4) })
	if err := errors.Join(linkErr, addressErr, routeErr); err != nil {
		return nil, false, fmt.Errorf("read the addresses and routes of this machine: %w", err)
	}
	names := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	add := func(ip net.IP, role string, index int) {
		address, valid := netip.AddrFromSlice(ip.To4())
		link := names[index]
		isNamed := func(prefix string) bool { return strings.HasPrefix(link, prefix) }
		switch {
		case !valid || link == "":
		case slices.ContainsFunc(netif.TunnelPrefixes, isNamed):
			joined = joined || address == mesh
		case !isNamed("warren") && !isNamed("wv"):
			all = append(all, reservedAddress{address, role, link})
		}
	}
	for _, a := range addresses {
		add(a.IP, "address", a.LinkIndex)
	}
	for _, r := range routes {
		add(r.Gw, "gateway", r.LinkIndex)
		for _, hop := range r.MultiPath {
			add(hop.Gw, "gateway", hop.LinkIndex)
		}
	}
	return all, joined, nil
}

// Reserved returns the addresses and gateways of this machine, which the mesh leaves to it.
func Reserved() ([]netip.Addr, error) {
	all, _, err := readReserved(&netlink.Handle{}, netip.Addr{})
	var addresses []netip.Addr
	for _, r := range all {
		if !slices.Contains(addresses, r.address) {
			addresses = append(addresses, r.address)
		}
	}
	return addresses, err
}

// within returns the first reserved address in a network, or nil.
func (all reservedAddresses) within(network netip.Prefix) *reservedAddress {
	for i := range all {
		if network.Contains(all[i].address) {
			return &all[i]
		}
	}
	return nil
}

func (all reservedAddresses) check(network netip.Prefix, what string) error {
	r := all.within(network)
	if r == nil {
		return nil
	}
	return fmt.Errorf("%s, %s, contains %s, this host's %s on %s: change spec.taskNetwork with `warrenctl edit cluster`",
		network, what, r.address, r.role, r.link)
}

// checkMesh returns an error for the first node that uses a reserved address.
func (all reservedAddresses) checkMesh(want *host.MeshConfig) error {
	checkNode := func(node string, address netip.Addr, subnet netip.Prefix) error {
		return cmp.Or(
			all.check(netip.PrefixFrom(address, 32), "the mesh address of "+node),
			all.check(subnet, "the subnet of "+node))
	}
	err := checkNode("this node", want.Address, want.Subnet)
	for _, p := range want.Peers {
		err = cmp.Or(err, checkNode("node "+p.Name, p.Address, p.Subnet))
	}
	return err
}
