package wireguard

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

const (
	// protocol identifies our routes and rules.
	protocol = netif.MeshProtocol
	// relayTable has the routes for packets that this node relays. They always leave by the relay device, where the others expect them.
	relayTable    = netif.RelayTable
	relayPriority = 7073
)

// route is one of our routes, as a comparable value.
type route struct {
	table int
	to    netip.Prefix
	dev   int // index of the link; 0 makes the destination unreachable, and the sender is told so
	mtu   int // if smaller than that of the link, otherwise 0
}

// routes returns the routes to all peers. Each has a fallback: when the devices are gone, its packets must not leave
// the node unencrypted by the default route. The rest of the network stays the machine's.
func (t *topology) routes(dev [2]int, mtu int) []route {
	var out []route
	for _, w := range t.want.Peers {
		which, size := direct, 0
		if p := t.peers[w.Name]; p != nil {
			which, size = p.current(), p.pmtus[p.way()].route(mtu)
		}
		for _, to := range []netip.Prefix{netip.PrefixFrom(w.Address, 32), w.Subnet} {
			if t.reserved.within(to) != nil {
				continue
			}
			out = append(out, route{unix.RT_TABLE_MAIN, to, dev[which], size}, route{table: unix.RT_TABLE_MAIN, to: to})
			if t.want.Relay == "" {
				out = append(out, route{relayTable, to, dev[relay], 0})
			}
		}
	}
	return out
}

// setRoutes changes our routes in the kernel to those that the topology needs.
func (d *devices) setRoutes(t topology, mtu int) error {
	var dev [2]int
	for which := range dev {
		l, err := d.links.LinkByName(d.name(which))
		if err != nil {
			return fmt.Errorf("find device %s: %w", d.name(which), err)
		}
		dev[which] = l.Attrs().Index
	}
	have, err := d.routes()
	if err != nil {
		return err
	}
	missing := map[route]bool{}
	places := map[route]bool{} // table and destination only: a route there is replaced in one step
	for _, r := range t.routes(dev, mtu) {
		missing[r], places[route{table: r.table, to: r.to}] = true, true
	}
	for _, r := range have {
		if missing[r] {
			delete(missing, r)
		} else if !places[route{table: r.table, to: r.to}] {
			if err := netif.IgnoreGone(d.links.RouteDel(r.netlink(t.want))); err != nil {
				return fmt.Errorf("remove route to %s: %w", r.to, err)
			}
		}
	}
	for r := range missing {
		if err := d.links.RouteReplace(r.netlink(t.want)); err != nil {
			return fmt.Errorf("set route to %s: %w", r.to, err)
		}
	}
	return d.setRule(t.want.Relay == "" && len(t.want.Peers) > 1)
}

func (r route) netlink(want *host.MeshConfig) *netlink.Route {
	out := &netlink.Route{Table: r.table, Dst: netif.IPNet(r.to), LinkIndex: r.dev, MTU: r.mtu, Protocol: protocol, Scope: netlink.SCOPE_LINK}
	if r.dev == 0 {
		out.Type, out.Priority, out.Scope = unix.RTN_UNREACHABLE, netif.FallbackMetric, netlink.SCOPE_UNIVERSE
	} else if want != nil {
		out.Src = want.Address.AsSlice()
	}
	return out
}

// routes returns our routes in the kernel.
func (d *devices) routes() (out []route, err error) {
	for _, table := range []int{unix.RT_TABLE_MAIN, relayTable} {
		all, err := netif.List(func() ([]netlink.Route, error) {
			return d.links.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Protocol: protocol, Table: table}, netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
		})
		if err != nil {
			return nil, fmt.Errorf("list routes: %w", err)
		}
		for _, r := range all {
			out = append(out, route{table, netif.Prefix(r.Dst), r.LinkIndex, r.MTU})
		}
	}
	return out, nil
}

// relayedSubnets returns the networks to which the kernel sends by the relay device, perhaps set by an earlier process.
func (d *devices) relayedSubnets() map[netip.Prefix]bool {
	out := map[netip.Prefix]bool{}
	l, err := d.links.LinkByName(d.name(relay))
	if err != nil {
		return out
	}
	all, _ := d.routes()
	for _, r := range all {
		if r.table != relayTable && r.dev == l.Attrs().Index {
			out[r.to] = true
		}
	}
	return out
}

// setRule makes the kernel route packets from the relay device by the relay table, or by the main table.
func (d *devices) setRule(on bool) error {
	have, err := d.rules()
	if err != nil || on == (len(have) == 1) {
		return err
	}
	for _, r := range have {
		if err := netif.IgnoreGone(d.links.RuleDel(&r)); err != nil {
			return fmt.Errorf("remove rule for relayed packets: %w", err)
		}
	}
	if !on {
		return nil
	}
	r := netlink.NewRule()
	r.IifName, r.Table, r.Priority, r.Protocol, r.Family = d.name(relay), relayTable, relayPriority, protocol, netlink.FAMILY_V4
	if err := d.links.RuleAdd(r); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add rule for relayed packets: %w", err)
	}
	return nil
}

func (d *devices) rules() (out []netlink.Rule, err error) {
	all, err := netif.List(func() ([]netlink.Rule, error) { return d.links.RuleList(netlink.FAMILY_V4) })
	for _, r := range all {
		if r.IifName == d.name(relay) && r.Table == relayTable && r.Protocol != netif.RouteProtocol {
			out = append(out, r)
		}
	}
	return out, err
}

// removeRoutes removes the routes and rules that the kernel keeps when the devices are removed.
func (d *devices) removeRoutes() error {
	rules, err := d.rules()
	for _, r := range rules {
		err = errors.Join(err, netif.IgnoreGone(d.links.RuleDel(&r)))
	}
	all, err2 := d.routes()
	for _, r := range all {
		err2 = errors.Join(err2, netif.IgnoreGone(d.links.RouteDel(r.netlink(nil))))
	}
	return errors.Join(err, err2)
}
