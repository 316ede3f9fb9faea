package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/netif"
	"warren.io/warren/runtime/host/nftables"
)

// The priorities of our routing rules. They are next to that of the main table, so that the machine's own come first.
const (
	relayPriority   = 7072 // before the rule of the mesh for relayed packets
	routedPriority  = 32763
	unusedPriority  = 32764
	outsidePriority = 32765
)

// rule is one of our routing rules, as a comparable value. Those for outsideTable match marked packets, and the others
// all other packets.
type rule struct {
	priority int
	link     string // by which the packet has arrived
	from, to netip.Prefix
	table    int // 0 makes the destination unreachable
}

// routingRules returns the rules in an order in which they can be added. next differs from c while the node moves to
// other networks.
func routingRules(c, next host.NetworkConfig, m *machine, instance string) (rules []rule) {
	// Packets from an outsider have the mark, too, and may be for a task. So the rules name the links that answer.
	direct, relay := netif.TunnelPrefixes[0]+instance, netif.TunnelPrefixes[1]+instance
	for _, network := range []netip.Prefix{c.Tasks, c.Services} {
		for _, link := range append(m.containerBridges(c), "lo", Bridge, direct) {
			rules = append(rules, rule{priority: outsidePriority, link: link, to: network, table: outsideTable})
		}
		rules = append(rules, rule{priority: relayPriority, link: relay, to: network, table: outsideTable})
	}

	// The main table leaves unused addresses to the default route. What the cluster sends must not take that.
	confine := func(r rule) {
		routed := r
		routed.priority, routed.table = routedPriority, unix.RT_TABLE_MAIN
		r.priority = unusedPriority
		rules = append(rules, routed, r)
	}
	confine(rule{from: c.Subnet, to: c.Services, table: unix.RT_TABLE_DEFAULT})
	for _, network := range []netip.Prefix{next.Tasks, next.Services} { // names resolve to them already
		if network.IsValid() && !overlapsCluster(network, c) {
			confine(rule{link: Bridge, to: network})
		}
	}
	for _, tunnel := range []string{direct, relay} { // the sender may know a node that this one does not
		confine(rule{link: tunnel, to: c.Tasks})
		if next.Tasks.IsValid() && next.Tasks != c.Tasks {
			confine(rule{link: tunnel, to: next.Tasks})
		}
	}
	if !m.hasPeers {
		return rules
	}
	confine(rule{link: Bridge, to: c.Tasks})
	for _, own := range nodeAddresses(c) {
		if !m.has(own.Addr().AsSlice()) {
			confine(rule{from: own, to: c.Tasks})
		}
	}
	return rules
}

// containerBridges returns the bridges of programs like Docker, unless their containers are outsiders themselves.
func (m *machine) containerBridges(c host.NetworkConfig) (names []string) {
	for index, l := range m.links {
		leadsToOutsiders := func(r netlink.Route) bool { return r.LinkIndex == index && overlapsCluster(destination(r), c) }
		if l.Type() == "bridge" && !netif.IsUplink(l.Attrs().Name) && !slices.ContainsFunc(m.routes, leadsToOutsiders) {
			names = append(names, l.Attrs().Name)
		}
	}
	return names
}

func (r rule) netlink() *netlink.Rule {
	out := netlink.NewRule()
	out.Family, out.Protocol, out.Priority = netlink.FAMILY_V4, protocol, r.priority
	out.IifName, out.Dst, out.Table = r.link, netif.IPNet(r.to), r.table
	out.Mask = new(uint32(nftables.OutsideMark))
	if r.from.IsValid() {
		out.Src = netif.IPNet(r.from)
	}
	switch r.table {
	case outsideTable:
		out.Mark = nftables.OutsideMark
	case unix.RT_TABLE_MAIN:
		out.SuppressPrefixlen = r.to.Bits() - 1
	case 0:
		out.Type = unix.FR_ACT_UNREACHABLE
	}
	return out
}

// aheadOfVPN returns copies of the rules that confine the cluster's packets, if a VPN takes the default route before
// those apply. No fixed priority would do: wg-quick puts its rules ahead of all that exist.
func aheadOfVPN(ours []rule, all []netlink.Rule) (copies []rule) {
	i := slices.IndexFunc(all, func(r netlink.Rule) bool {
		return r.Protocol != protocol && r.Table == unix.RT_TABLE_MAIN && r.SuppressPrefixlen == 0
	})
	if i < 0 || all[i].Priority >= unusedPriority {
		return nil
	}
	shift := unusedPriority - all[i].Priority + 1
	if shift >= routedPriority {
		return nil // there is no room
	}
	for _, r := range ours {
		if r.table != outsideTable {
			r.priority -= shift
			copies = append(copies, r)
		}
	}
	return copies
}

func listRules(h *netlink.Handle) ([]netlink.Rule, error) {
	all, err := netif.List(func() ([]netlink.Rule, error) { return h.RuleList(netlink.FAMILY_V4) })
	if err != nil {
		return nil, fmt.Errorf("list routing rules: %w", err)
	}
	return all, nil
}

func isForeignMarkRule(r netlink.Rule) bool { return r.Protocol != protocol && r.Mark != 0 }

// setRules replaces our routing rules, and reports whether other programs route by marks.
func (n *Network) setRules(want []rule) (othersUseMarks bool, err error) {
	all, err := listRules(n.links)
	if err != nil {
		return false, err
	}
	want = slices.Concat(want, aheadOfVPN(want, all))
	have := map[rule]bool{}
	for _, found := range slices.Backward(all) {
		r := rule{found.Priority, found.IifName, netif.Prefix(found.Src), netif.Prefix(found.Dst), found.Table}
		switch {
		case found.Protocol != protocol:
		case slices.Contains(want, r):
			have[r] = true
		default:
			if err := netif.IgnoreGone(n.links.RuleDel(r.netlink())); err != nil {
				return false, fmt.Errorf("remove routing rule for %s: %w", r.to, err)
			}
		}
	}
	for _, r := range want {
		if have[r] {
			continue
		}
		if err := n.links.RuleAdd(r.netlink()); err != nil && !errors.Is(err, unix.EEXIST) {
			return false, fmt.Errorf("add routing rule for %s: %w", r.to, err)
		}
	}
	return slices.ContainsFunc(all, isForeignMarkRule), nil
}
