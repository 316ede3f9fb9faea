package network

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
)

// The priorities of the rules for answers to outsiders. The machine's own rules come first.
const (
	relayPriority   = 7072 // before the rule of the mesh for relayed packets
	outsidePriority = 32765
)

// The priorities of the rules for the cluster's packets, as long as the machine has no rules of its own.
const (
	earlyPriority   = 32761
	routedPriority  = 32762
	refusedPriority = 32764
)

// outsiderRules route the answers to outsiders.
func (m *machine) outsiderRules(c host.NetworkConfig, instance string) (rules []rule) {
	// Packets from an outsider have the mark, too, and may be for a task. So the rules name the links that answer.
	direct, relay := netif.TunnelPrefixes[0]+instance, netif.TunnelPrefixes[1]+instance
	for _, network := range []netip.Prefix{c.Tasks, c.Services} {
		r := rule{priority: outsidePriority, to: network, mark: nftables.OutsideMark, table: outsideTable}
		for _, r.link = range append(m.containerBridges(c), "lo", Bridge, direct) {
			rules = append(rules, r)
		}
		r.priority, r.link = relayPriority, relay
		rules = append(rules, r)
	}
	return rules
}

// routedByMain returns the rule for the addresses of a network that are in use.
func routedByMain(network netip.Prefix) rule {
	return rule{priority: routedPriority, to: network, table: unix.RT_TABLE_MAIN, minBits: network.Bits()}
}

// clusterRules keep the cluster's packets in the cluster. next differs from c while the node moves to other networks.
func (m *machine) clusterRules(c, next host.NetworkConfig, instance string) (rules []rule) {
	direct, relay := netif.TunnelPrefixes[0]+instance, netif.TunnelPrefixes[1]+instance
	// These repeat rules that ours may overtake.
	rules = append(rules, rule{priority: earlyPriority, link: relay, to: c.Tasks, table: netif.RelayTable})
	if !m.looksUpLocalFirst() {
		for _, network := range []netip.Prefix{c.Tasks, c.Services} {
			rules = append(rules, rule{priority: earlyPriority, to: network, table: unix.RT_TABLE_LOCAL})
		}
	}

	// The main table leaves unused addresses to the default route. What the cluster sends must not take that.
	confine := func(r rule) {
		if routed := routedByMain(r.to); !slices.Contains(rules, routed) {
			rules = append(rules, routed)
		}
		r.priority = refusedPriority
		rules = append(rules, r)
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

// arrivalRules lead outsiders to published ports, and refuse all else on the links that forward only for tasks.
// Unlike packet rules, they outlast a firewall that flushes everything.
func (m *machine) arrivalRules(c host.NetworkConfig) (rules []rule) {
	if !m.looksUpLocalFirst() {
		return nil // they would take the packets for the machine itself
	}
	answering := m.containerBridges(c)
	for index, l := range m.links {
		if name := l.Attrs().Name; m.isRouted(index) && !slices.Contains(answering, name) {
			r := routedByMain(c.Tasks)
			r.link, r.mark = name, nftables.OutsideMark
			rules = append(rules, r)
		}
	}
	// A transparent proxy gets its packets by a local route in a table of its own.
	if slices.ContainsFunc(m.otherRoutes, func(r netlink.Route) bool { return r.Type == unix.RTN_LOCAL }) {
		return rules
	}
	for _, name := range m.onlyForTasks {
		for _, mark := range []uint32{0, nftables.OutsideMark} {
			rules = append(rules, rule{priority: refusedPriority, link: name, mark: mark})
		}
	}
	return rules
}

// looksUpLocalFirst reports whether the kernel's first rule is in its place. Machines with VRFs move it.
func (m *machine) looksUpLocalFirst() bool {
	return slices.ContainsFunc(m.rules, func(r netlink.Rule) bool {
		return isForeign(r) && r.Priority == 0 && r.Table == unix.RT_TABLE_LOCAL
	})
}

// aheadOfOthers sorts rules, and moves them just ahead of the first rule by which another program chooses a table.
// No fixed priority would do: wg-quick puts its rules ahead of all that exist.
func (m *machine) aheadOfOthers(rules []rule) []rule {
	shift := 0
	for _, r := range m.rules {
		diverts := r.Table != 0 || r.Goto >= 0
		if isForeign(r) && diverts && r.Priority > 0 {
			shift = max(shift, refusedPriority+1-r.Priority)
		}
	}
	slices.SortStableFunc(rules, func(a, b rule) int { return cmp.Compare(a.priority, b.priority) })
	for i := range rules {
		rules[i].priority = max(0, rules[i].priority-shift)
	}
	return rules
}

func isForeign(r netlink.Rule) bool {
	return r.Protocol != protocol && r.Protocol != netif.MeshProtocol
}

// othersUseMarks reports whether the marks of another program lead to a table of its own. Those of Tailscale only
// restore the usual way, which rp_filter accepts.
func (m *machine) othersUseMarks() bool {
	usual := []int{unix.RT_TABLE_UNSPEC, unix.RT_TABLE_MAIN, unix.RT_TABLE_DEFAULT}
	return slices.ContainsFunc(m.rules, func(r netlink.Rule) bool {
		diverts := r.Goto >= 0 || !slices.Contains(usual, r.Table)
		return isForeign(r) && r.Mark != 0 && diverts
	})
}
