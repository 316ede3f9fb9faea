package network

import (
	"net/netip"

	"warren.io/warren/runtime/host/network/netif"
)

// Preferred returns addresses in the networks that the node's tunnels should use, the best first. The first node of a
// cluster has joined nowhere, and others may have no record of it.
func (a *Address) Preferred() (all []netip.Addr) {
	id := a.Env.Identity()
	for _, address := range append([]string{id.JoinedThrough, a.Advertise}, id.Managers...) {
		if ip := netif.FixedNodeAddress(address); ip.IsValid() {
			all = append(all, ip)
		}
	}
	return all
}
