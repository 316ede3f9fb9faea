package network

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

var _ host.WideNetwork = (*Network)(nil)

// AttachWide implements host.WideNetwork.
func (n *Network) AttachWide(_ context.Context, id string, want netip.Addr, internal bool) (host.Attachment, error) {
	return n.attachAs(id, attachOptions{address: want, internal: internal, wide: true})
}

// SubnetOf returns the subnet that a task of this node sees on its link. It reads memory only.
func (n *Network) SubnetOf(task netip.Addr) netip.Prefix {
	n.addresses.mu.Lock()
	defer n.addresses.mu.Unlock()
	return n.addresses.byID[n.addresses.ids[task]].Masked()
}

// belongsTo reports whether the address of a link, whose prefix may be wide, is from a node's subnet.
func belongsTo(address, subnet netip.Prefix) bool {
	return subnet.Contains(address.Addr()) && address.Bits() <= subnet.Bits()
}

// ensureWideRoutes keeps the paths of a task independent of its prefix. These routes hide the kernel's to the wide
// subnet, which stays because VPN clients read from it what is local.
func ensureWideRoutes(h *netlink.Handle, inner netlink.Link, address netip.Prefix, c host.NetworkConfig) error {
	wide, exists := c.WideSubnet()
	if !exists {
		return nil
	}
	// Neighbours with the other prefix compute another broadcast address.
	routes := []netlink.Route{broadcastRoute(wide)}
	if address.Masked() == wide {
		node := gateway(c.Subnet).AsSlice()
		routes = []netlink.Route{
			broadcastRoute(c.Subnet),
			{Dst: netif.IPNet(c.Subnet), Scope: netlink.SCOPE_LINK},
			{Dst: netif.IPNet(c.Tasks.Masked()), Gw: node},
			{Dst: netif.IPNet(c.Services.Masked()), Gw: node},
			{Dst: netif.IPNet(netip.PrefixFrom(host.ForwardedSource(), 32)), Gw: node},
		}
	}
	for _, r := range routes {
		r.LinkIndex = inner.Attrs().Index
		if err := h.RouteReplace(&r); err != nil {
			return fmt.Errorf("set route to %s: %w", r.Dst, err)
		}
	}
	return nil
}

func broadcastRoute(subnet netip.Prefix) netlink.Route {
	return netlink.Route{
		Dst:  netif.IPNet(netip.PrefixFrom(broadcast(subnet), 32)),
		Type: unix.RTN_BROADCAST, Table: unix.RT_TABLE_LOCAL, Scope: netlink.SCOPE_LINK,
	}
}
