package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
	"warren.io/warren/runtime/host/network/netif"
)

// AttachInternal implements host.Network. The task has no default route, so that its programs fail at once. A packet rule stops those
// that add one.
func (n *Network) AttachInternal(_ context.Context, id string, want netip.Addr) (host.Attachment, error) {
	return n.attachAs(id, attachOptions{address: want, internal: true})
}

// clusterNetworks returns what internal tasks may reach.
func clusterNetworks(c host.NetworkConfig) (all []netip.Prefix) {
	for _, p := range []netip.Prefix{c.Subnet, c.Tasks, c.Services} {
		if p.IsValid() && !slices.Contains(all, p.Masked()) {
			all = append(all, p.Masked())
		}
	}
	return all
}

// confine sets whether the node lets a task's packets and queries out of the cluster.
func (n *Network) confine(outer netlink.Link, address netip.Addr, want attachOptions, c host.NetworkConfig) error {
	group := 0
	if want.isConfined() {
		group = isolation.InternalGroup
		if err := isolation.ConfineInternal(clusterNetworks(c)...); err != nil {
			return err
		}
	}
	if want.isConfined() != isInternal(outer) {
		if err := n.links.LinkSetGroup(outer, group); err != nil {
			return fmt.Errorf("set group of link %s: %w", outer.Attrs().Name, err)
		}
	}
	if n.config.ConfineDNS == nil {
		return nil
	}
	return n.config.ConfineDNS(address, want.internal)
}

func isInternal(l netlink.Link) bool { return l.Attrs().Group == isolation.InternalGroup }

// repairConfinement writes the rules for internal tasks again if there are any: a firewall that reloads removes them.
func (n *Network) repairConfinement(c host.NetworkConfig) error {
	links, err := netif.List(n.links.LinkList)
	if err != nil || !slices.ContainsFunc(links, isInternal) {
		return err
	}
	return isolation.ConfineInternal(clusterNetworks(c)...)
}

// ensureClusterRoutes replaces the default route of a namespace by routes to the networks of the cluster.
func ensureClusterRoutes(h *netlink.Handle, inner netlink.Link, c host.NetworkConfig) error {
	gw, index := gateway(c.Subnet), inner.Attrs().Index
	for _, p := range clusterNetworks(c)[1:] { // the subnet has the route of the link
		if err := h.RouteReplace(&netlink.Route{LinkIndex: index, Dst: netif.IPNet(p), Gw: gw.AsSlice()}); err != nil {
			return fmt.Errorf("set route to %s: %w", p, err)
		}
	}
	if err := netif.IgnoreGone(h.RouteDel(&netlink.Route{LinkIndex: index, Gw: gw.AsSlice(),
		Dst: netif.IPNet(netip.PrefixFrom(netip.IPv4Unspecified(), 0))})); err != nil {
		return fmt.Errorf("remove default route: %w", err)
	}
	return nil
}
