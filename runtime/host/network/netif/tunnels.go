package netif

import (
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
)

// IsTunnel reports whether the link with an index is one of a node's tunnels.
func IsTunnel(index int, instance string) bool {
	l, err := netlink.LinkByIndex(index)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(TunnelPrefixes, func(prefix string) bool { return l.Attrs().Name == prefix+instance })
}

// RoutesThroughTunnel reports whether packets to an address leave by one of a node's tunnels.
func RoutesThroughTunnel(to netip.Addr, instance string) bool {
	routes, err := netlink.RouteGet(to.AsSlice())
	return err == nil && len(routes) > 0 && IsTunnel(routes[0].LinkIndex, instance)
}

// LocalNetworks returns the networks of the uplinks that can broadcast, as far as they can be read. That leaves out
// VPNs, whose traffic crosses another link.
func LocalNetworks() (networks []netip.Prefix) {
	links, _ := net.Interfaces()
	for _, l := range links {
		if !IsUplink(l.Name) || l.Flags&net.FlagBroadcast == 0 {
			continue
		}
		addresses, _ := l.Addrs()
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				networks = append(networks, p.Masked())
			}
		}
	}
	return networks
}
