package imagepeers

import (
	"net/netip"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// SiteLabel on a Node names its site, where addresses do not tell it.
const SiteLabel = "images.warren.io/site"

// sitesOf returns the site of each node that is known to be at one: its label, or the address of the router behind which managers see it. The
// link of a site may be slow or metered. Nodes without a site are taken to be well connected.
func sitesOf(nodes []*v1.Node, callsFrom func(node string) string) map[string]string {
	sites := map[string]string{}
	for _, manager := range nodes {
		for _, s := range manager.Status.Sees {
			if at, err := netip.ParseAddrPort(s.Endpoint); err == nil && sites[s.Node] == "" && manager.Status.Role == v1.RoleManager {
				sites[s.Node] = at.Addr().Unmap().String()
			}
		}
	}
	for _, n := range nodes {
		name := n.Metadata.Name
		if sites[name] == "" && callsFrom != nil { // no packet of the mesh has come yet, or UDP is blocked
			if from, err := netip.ParseAddr(callsFrom(name)); err == nil {
				sites[name] = from.Unmap().String()
			}
		}
		if at, err := netip.ParseAddr(sites[name]); err == nil && !isRouter(at, n) {
			delete(sites, name)
		}
		if label := n.Metadata.Labels[SiteLabel]; label != "" {
			sites[name] = label
		}
	}
	return sites
}

// isRouter reports whether an address from which a node's packets come is not its own. In IPv6 a machine sends from addresses that it does
// not publish.
func isRouter(from netip.Addr, n *v1.Node) bool {
	return from.Is4() && !from.IsLoopback() && len(n.Status.Endpoints) > 0 && !slices.ContainsFunc(n.Status.Endpoints, func(text string) bool {
		own, err := netip.ParseAddrPort(text)
		return err == nil && own.Addr() == from
	})
}
