package network

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
)

// A machine with several uplinks has rules like "from 203.0.113.2 lookup 100", so that it answers by the uplink on
// which it was asked. Published ports follow these rules through copies that match a mark instead of the address.

// routesBySource reports whether a rule chooses a table for the machine's own packets by nothing but their addresses.
func routesBySource(r netlink.Rule) bool {
	var (
		byLink    = r.OifName != "" || r.IifName != "" && r.IifName != "lo"
		byContent = r.Tos != 0 || r.IPProto != 0 || r.Sport != nil || r.Dport != nil
		bySender  = r.Mask != nil || r.UIDRange != nil
		// The library writes suppress_prefixlength only for tables with small numbers.
		canCopy = r.Table != 0 && (r.SuppressPrefixlen < 0 || r.Table < unix.RT_TABLE_LOCAL)
	)
	if byLink || byContent || bySender {
		return false
	}
	return r.Src != nil && !r.Invert && canCopy
}

// followSources marks the connections to published ports, and returns the routing rules for the marks.
func (m *machine) followSources(c host.NetworkConfig) (copies []rule, err error) {
	owners := slices.DeleteFunc(slices.Clone(m.rules), func(r netlink.Rule) bool {
		return !isForeign(r) || !routesBySource(r)
	})
	networks := m.sourceNetworks(owners)
	if len(networks) > nftables.MaxSources {
		err = fmt.Errorf("published ports follow the routing rules of at most %d sources, and not those of %s",
			nftables.MaxSources, networks[nftables.MaxSources:])
		networks = networks[:nftables.MaxSources]
	}
	for _, r := range owners {
		from := netif.Prefix(r.Src)
		for i, network := range networks {
			if from.Bits() <= network.Bits() && from.Overlaps(network) {
				byMark := ruleOf(r)
				byMark.link, byMark.from, byMark.mark = "", c.Tasks, nftables.SourceMark(i)
				copies = append(copies, byMark)
			}
		}
	}
	return copies, cmp.Or(nftables.Sources{Tasks: c.Tasks, Networks: networks}.Apply(), err)
}

// sourceNetworks returns the sources of rules in which the machine has an address, the narrowest first.
func (m *machine) sourceNetworks(rules []netlink.Rule) (networks []netip.Prefix) {
	for _, r := range rules {
		network := netif.Prefix(r.Src).Masked()
		hasAddress := slices.ContainsFunc(m.addresses, func(a netlink.Addr) bool { return r.Src.Contains(a.IP) })
		if hasAddress && !slices.Contains(networks, network) {
			networks = append(networks, network)
		}
	}
	slices.SortStableFunc(networks, func(a, b netip.Prefix) int { return cmp.Compare(b.Bits(), a.Bits()) })
	return networks
}
