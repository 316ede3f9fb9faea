package network

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// Links returns the port of the bridge that leads to each task. It reads memory only.
func (n *Network) Links() map[netip.Addr]string {
	n.addresses.mu.Lock()
	defer n.addresses.mu.Unlock()
	links := make(map[netip.Addr]string, len(n.addresses.ids))
	for address, id := range n.addresses.ids {
		links[address] = n.linkName(id)
	}
	return links
}

// ensureMulticastRoutes lets a task without a default route join groups and send to them.
func ensureMulticastRoutes(h *netlink.Handle, inner netlink.Link) error {
	for _, to := range nft.MulticastDestinations {
		route := &netlink.Route{
			LinkIndex: inner.Attrs().Index, Dst: netif.IPNet(to), Scope: netlink.SCOPE_LINK,
			Priority: netif.FallbackMetric,
		}
		if err := h.RouteReplace(route); err != nil {
			return fmt.Errorf("set route to %s: %w", to, err)
		}
	}
	return nil
}

// disableSnooping makes the bridge copy multicast to all ports. Otherwise one task that sends IGMP queries would end
// the memberships on all networks that do not hear it.
func (n *Network) disableSnooping(l netlink.Link) error {
	bridge, ok := l.(*netlink.Bridge)
	if !ok || bridge.MulticastSnooping == nil || !*bridge.MulticastSnooping {
		return nil
	}
	attrs := netlink.NewLinkAttrs() // all others would be set again
	attrs.Name, attrs.Index = bridge.Name, bridge.Index
	if err := n.links.BridgeSetMcastSnoop(&netlink.Bridge{LinkAttrs: attrs}, false); err != nil {
		return fmt.Errorf("turn off IGMP snooping on %s: %w", Bridge, err)
	}
	return nil
}
