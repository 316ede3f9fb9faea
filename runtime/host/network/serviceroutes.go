package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

var _ host.Services = (*Network)(nil)

// SetServices implements host.Services. Each virtual IP gets a route of its own, so that the rest of the service
// network stays the machine's.
func (n *Network) SetServices(_ context.Context, all []host.Service) error {
	defer n.lock("/configure")()
	c, ok := n.Current()
	if !ok {
		return host.ErrNotReady
	}
	n.vips = make(map[string]string, len(all))
	for _, s := range all {
		n.vips[s.Name] = s.Address
	}
	return n.setVIPRoutes(c)
}

// UpdateServices implements host.Services.
func (n *Network) UpdateServices(_ context.Context, some []host.Service, gone []string) error {
	defer n.lock("/configure")()
	c, ok := n.Current()
	if !ok || n.vips == nil {
		return host.ErrNotReady
	}
	var removed, added []string
	for _, name := range gone {
		removed = append(removed, n.vips[name])
		delete(n.vips, name)
	}
	for _, s := range some {
		if old := n.vips[s.Name]; old != s.Address {
			removed, added = append(removed, old), append(added, s.Address)
			n.vips[s.Name] = s.Address
		}
	}
	if m := n.routed; m != nil && n.changeRoutes(m.vipRoutes(c, removed...), m.vipRoutes(c, added...)) == nil {
		return nil
	}
	return n.setVIPRoutes(c)
}

// setVIPRoutes compares all routes to virtual IPs with the kernel's. They stay until the services are known.
func (n *Network) setVIPRoutes(c host.NetworkConfig) error {
	if n.vips == nil {
		return nil
	}
	n.routed = nil
	m, err := readMachine(n.links)
	if err != nil {
		return err
	}
	if m.subnet != c.Subnet || m.bridge.Attrs().RawFlags&unix.IFF_UP == 0 {
		return nil // Configure repairs the bridge, and then the routes
	}
	var want []netlink.Route
	for _, address := range n.vips {
		want = append(want, m.vipRoutes(c, address)...)
	}
	if err := n.changeRoutes(m.vips, want); err != nil {
		return err
	}
	m.vips = nil // they may be many
	n.routed = m
	return nil
}

// vipRoutes returns the routes to virtual IPs. A route of the machine into the service network takes precedence.
func (m *machine) vipRoutes(c host.NetworkConfig, addresses ...string) (routes []netlink.Route) {
	for _, text := range addresses {
		address, _ := netip.ParseAddr(text)
		isMachines := func(r netlink.Route) bool {
			return destination(r).Bits() >= c.Services.Bits() && destination(r).Contains(address)
		}
		if c.Services.Contains(address) && !slices.ContainsFunc(m.routes, isMachines) {
			r := serviceRoute(m.bridge, netip.PrefixFrom(address, 32), c)
			r.Protocol = protocol
			routes = append(routes, r)
		}
	}
	return routes
}

// serviceRoute lets programs of this machine reach virtual IPs. Their source is the address of the bridge, to which
// tasks on all nodes can answer. Packet rules redirect or refuse each connection before it reaches the bridge.
func serviceRoute(bridge netlink.Link, to netip.Prefix, c host.NetworkConfig) netlink.Route {
	return netlink.Route{
		LinkIndex: bridge.Attrs().Index, Dst: netif.IPNet(to), Src: gateway(c.Subnet).AsSlice(),
		Type: unix.RTN_UNICAST, Scope: netlink.SCOPE_LINK, Priority: netif.FallbackMetric,
	}
}

// ensureServiceRoutes sets the routes to the virtual IPs, and one to the whole service network. That is in the table
// "default", which programs of the machine use only if they have no other route.
func (n *Network) ensureServiceRoutes(bridge netlink.Link, c host.NetworkConfig) error {
	if !c.Services.IsValid() {
		return nil
	}
	inMain := serviceRoute(bridge, c.Services.Masked(), c)
	route := inMain
	if n.hasRules { // without them, tasks would not use that table either
		route.Table = unix.RT_TABLE_DEFAULT
	}
	err := n.links.RouteReplace(&route)
	if err == nil && n.hasRules {
		err = netif.IgnoreGone(n.links.RouteDel(&inMain))
	}
	if err != nil {
		return fmt.Errorf("set route to services %s: %w", c.Services, err)
	}
	return n.setVIPRoutes(c)
}
