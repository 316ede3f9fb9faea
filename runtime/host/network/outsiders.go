package network

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
)

// An outsider is a machine that has an address of the cluster's networks, and is not part of the cluster.

const (
	// protocol identifies the routes and rules of this package.
	protocol = netif.RouteProtocol
	// outsideTable has the routes into the cluster's networks that the machine would have without Warren.
	outsideTable = 7072
)

// machine is the network configuration of this machine at one moment.
type machine struct {
	links     map[int]netlink.Link // by index, without Warren's
	addresses []netlink.Addr       // of these links
	routes    []netlink.Route      // of the main table, without Warren's
	sizes     routeSizes

	otherRoutes  []netlink.Route // of the tables of other programs
	rules        []netlink.Rule  // with Warren's
	onlyForTasks []string        // see linksOnlyForTasks

	bridge   netlink.Link    // nil if there is none
	subnet   netip.Prefix    // of the bridge
	vips     []netlink.Route // to virtual IPs
	copies   []netlink.Route // in outsideTable
	hasPeers bool
}

func readMachine(h *netlink.Handle) (*machine, error) {
	links, linkErr := netif.List(h.LinkList)
	addresses, addressErr := netif.List(func() ([]netlink.Addr, error) { return h.AddrList(nil, netlink.FAMILY_V4) })
	routes, routeErr := netif.List(func() ([]netlink.Route, error) {
		return h.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	rules, ruleErr := listRules(h)
	if err := errors.Join(linkErr, addressErr, routeErr, ruleErr); err != nil {
		return nil, fmt.Errorf("read the addresses and routes of this machine: %w", err)
	}
	m := &machine{links: map[int]netlink.Link{}, sizes: sizesOf(routes, links), rules: rules}
	for _, l := range links {
		name := l.Attrs().Name
		isTunnel := slices.ContainsFunc(netif.TunnelPrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
		if name == Bridge {
			m.bridge = l
		} else if !isTunnel && !isOurs(l) {
			m.links[l.Attrs().Index] = l
		}
	}
	for _, a := range addresses {
		if m.links[a.LinkIndex] != nil {
			m.addresses = append(m.addresses, a)
		} else if m.bridge != nil && a.LinkIndex == m.bridge.Attrs().Index {
			m.subnet = netif.Prefix(a.IPNet).Masked()
		}
	}
	for _, r := range routes {
		switch {
		case r.Table == outsideTable && r.Protocol == protocol:
			m.copies = append(m.copies, r)
		case r.Table == unix.RT_TABLE_LOCAL:
		case r.Table != unix.RT_TABLE_MAIN:
			if r.LinkIndex == 0 || m.links[r.LinkIndex] != nil {
				m.otherRoutes = append(m.otherRoutes, r)
			}
		case r.Protocol == protocol:
			m.vips = append(m.vips, r)
		case r.Protocol == netif.MeshProtocol:
			m.hasPeers = true
		case r.LinkIndex == 0 || m.links[r.LinkIndex] != nil:
			m.routes = append(m.routes, r)
		}
	}
	m.onlyForTasks = m.linksOnlyForTasks()
	return m, nil
}

// isRouted reports whether a link carries IPv4 between the machine and others, unlike a port of a bridge.
func (m *machine) isRouted(index int) bool {
	if m.links[index].Attrs().Flags&net.FlagLoopback != 0 {
		return false
	}
	uses := func(r netlink.Route) bool {
		isHop := func(hop *netlink.NexthopInfo) bool { return hop.LinkIndex == index }
		return r.LinkIndex == index || slices.ContainsFunc(r.MultiPath, isHop)
	}
	hasRoute := slices.ContainsFunc(m.routes, uses) || slices.ContainsFunc(m.otherRoutes, uses)
	return m.hasAddress(index) || hasRoute || m.isBareCard(index)
}

func (m *machine) hasAddress(index int) bool {
	return slices.ContainsFunc(m.addresses, func(a netlink.Addr) bool { return a.LinkIndex == index })
}

// isBareCard reports whether a link has no address, and yet gets packets: it answers ARP for the addresses of all
// others. One that is down counts, since it may come up while warren is stopped.
func (m *machine) isBareCard(index int) bool {
	l := m.links[index]
	leadsToOthers := netif.IsUplink(l.Attrs().Name) || l.Type() == "bridge"
	answersARP := l.Attrs().RawFlags&unix.IFF_NOARP == 0 && l.Attrs().EncapType == "ether"
	return leadsToOthers && answersARP && l.Attrs().MasterIndex == 0 && !m.hasAddress(index)
}

// has reports whether the machine has an address without Warren.
func (m *machine) has(ip net.IP) bool {
	return slices.ContainsFunc(m.addresses, func(a netlink.Addr) bool { return a.IP.Equal(ip) })
}

func destination(r netlink.Route) netip.Prefix {
	return cmp.Or(netif.Prefix(r.Dst), netip.PrefixFrom(netip.IPv4Unspecified(), 0))
}

func overlapsCluster(p netip.Prefix, c host.NetworkConfig) bool {
	return p.Overlaps(c.Tasks) || p.Overlaps(c.Services)
}

// nodeAddresses returns the addresses of this node on the bridge and in the mesh.
func nodeAddresses(c host.NetworkConfig) []netip.Prefix {
	all := []netip.Prefix{netip.PrefixFrom(gateway(c.Subnet), 32)}
	if mesh := v1.MeshAddress(c.Tasks.String(), c.Subnet.String()); mesh.IsValid() {
		all = append(all, netip.PrefixFrom(mesh, 32))
	}
	return all
}

// keepOutsiders makes the machine's connections with outsiders go the way that they would without Warren. Tasks run
// also on a kernel that cannot do that, so a failure is only logged. The caller holds the lock of the configuration.
func (n *Network) keepOutsiders(c host.NetworkConfig, m *machine) {
	if !c.Tasks.IsValid() || !c.Services.IsValid() {
		return
	}
	routeErr := n.copyRoutes(m, c)
	first := m.aheadOfOthers(append(m.clusterRules(c, *n.wanted.Load(), n.config.Instance), m.arrivalRules(c)...))
	bySource, sourceErr := m.followSources(c)
	ruleErr := n.setRules(m, slices.Concat(first, bySource, m.outsiderRules(c, n.config.Instance)))
	n.hasRules = ruleErr == nil
	err := errors.Join(routeErr, sourceErr, ruleErr, n.markOutsiders(c, m), nftables.ShareAddresses(m.sharedAddresses()))
	if n.hasRules {
		err = errors.Join(err, m.filterByMark())
	}
	if failure := fmt.Sprint(err); failure != n.outsidersFailure {
		n.outsidersFailure = failure
		if err != nil {
			n.config.Log.Error(err, "clients on a second uplink or in the cluster's ranges may get no answer")
		}
	}
}

// copyRoutes updates outsideTable.
func (n *Network) copyRoutes(m *machine, c host.NetworkConfig) error {
	want := slices.DeleteFunc(slices.Clone(m.routes), func(r netlink.Route) bool {
		return !overlapsCluster(destination(r), c)
	})
	slices.SortStableFunc(want, func(a, b netlink.Route) int { return cmp.Compare(b.Scope, a.Scope) }) // gateways last
	for i := range want {
		want[i].Table, want[i].Protocol = outsideTable, protocol
	}
	return n.changeRoutes(m.copies, want)
}

// changeRoutes replaces some routes of one table by others.
func (n *Network) changeRoutes(have, want []netlink.Route) error {
	var errs []error
	for _, r := range routesMissingIn(want, have) {
		if err := netif.IgnoreGone(n.links.RouteDel(&r)); err != nil {
			errs = append(errs, fmt.Errorf("remove route to %s: %w", destination(r), err))
		}
	}
	for _, r := range routesMissingIn(have, want) {
		if err := netif.IgnoreGone(n.links.RouteAppend(&r)); err != nil && !errors.Is(err, unix.EEXIST) {
			errs = append(errs, fmt.Errorf("add route to %s: %w", destination(r), err))
		}
	}
	return errors.Join(errs...)
}

// routesMissingIn returns those of the routes that a table lacks, without the flags that only the kernel may set.
func routesMissingIn(table, routes []netlink.Route) (missing []netlink.Route) {
	key := func(r *netlink.Route) string {
		r.Flags &= unix.RTNH_F_ONLINK
		for _, hop := range r.MultiPath {
			hop.Flags &= unix.RTNH_F_ONLINK
		}
		return fmt.Sprintln(destination(*r), r.Type, r.Priority, r.LinkIndex, r.Gw, r.Via, r.Src, r.MTU, r.MultiPath)
	}
	there := make(map[string]bool, len(table))
	for _, r := range table {
		there[key(&r)] = true
	}
	for _, r := range routes {
		if !there[key(&r)] {
			missing = append(missing, r)
		}
	}
	return missing
}

// markOutsiders sets the packet rules, and marks the connections that are older.
func (n *Network) markOutsiders(c host.NetworkConfig, m *machine) error {
	changed, err := nftables.Outsiders{
		Tasks: c.Tasks, Services: c.Services, Subnet: c.Subnet, Own: nodeAddresses(c),
		Bridge: Bridge, Tunnels: netif.TunnelPrefixes, DirectAccess: n.config.DirectAccess,
	}.Apply()
	if err != nil {
		return err
	}
	if changed || !n.markedOpen {
		err = m.markOpenConnections(c)
		n.markedOpen = err == nil
	}
	return err
}

func (m *machine) markOpenConnections(c host.NetworkConfig) error {
	flows, err := netif.List(func() ([]*netlink.ConntrackFlow, error) {
		return netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
	})
	if err != nil {
		return fmt.Errorf("list connections: %w", err)
	}
	// Of all tasks, only those of this node talk to the machine's own addresses.
	isOutsider := func(ip net.IP) bool {
		a, _ := netip.AddrFromSlice(ip.To4())
		return overlapsCluster(netip.PrefixFrom(a, 32), c) && !m.subnet.Contains(a) && !m.has(ip)
	}
	for _, f := range flows {
		from, to := f.Forward.SrcIP, f.Forward.DstIP
		incoming := isOutsider(from) && m.has(to)
		outgoing := m.has(from) && isOutsider(to) && to.Equal(f.Reverse.SrcIP)
		hasPorts := f.Forward.Protocol == unix.IPPROTO_TCP || f.Forward.Protocol == unix.IPPROTO_UDP
		if !hasPorts || !incoming && !outgoing {
			continue
		}
		f.Mark |= nftables.OutsideMark
		f.ProtoInfo = nil
		if err := netif.IgnoreGone(netlink.ConntrackUpdate(netlink.ConntrackTable, unix.AF_INET, f)); err != nil {
			return fmt.Errorf("mark the connection from %s to %s: %w", from, to, err)
		}
	}
	return nil
}

// removeRouting removes the rules and routes that would outlast the bridge.
func (n *Network) removeRouting() error {
	m, err := readMachine(n.links)
	if err != nil {
		return err
	}
	if err := n.setRules(m, nil); err != nil {
		return err
	}
	return n.changeRoutes(m.copies, nil)
}
