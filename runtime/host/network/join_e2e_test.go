//go:build e2e

package network

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/network/netif"
)

// TestJoinKeepsRoutes checks that a task that joins a namespace does not undo what a VPN client has done there.
func TestJoinKeepsRoutes(t *testing.T) {
	isolated(t, func(t *testing.T) {
		n := newNetwork(t, runDir(t))
		vpn := mustAttach(t, n, "vpn")
		inside, err := netif.NamespaceHandle(vpn.NetNS)
		if err != nil {
			t.Fatal(err)
		}
		defer inside.Close()
		tunnel := netip.MustParseAddr("10.0.1.200")
		if err := inside.RouteReplace(&netlink.Route{Gw: tunnel.AsSlice()}); err != nil {
			t.Fatal(err)
		}
		if got, err := n.Join(t.Context(), "vpn"); got != vpn || err != nil {
			t.Errorf("joined %+v, %v; want %+v", got, err, vpn)
		}
		routes, err := inside.RouteList(nil, netlink.FAMILY_V4)
		routes = slices.DeleteFunc(routes, func(r netlink.Route) bool { return netif.Prefix(r.Dst).Bits() > 0 })
		if err != nil || len(routes) != 1 || !routes[0].Gw.Equal(tunnel.AsSlice()) {
			t.Errorf("default routes: %v, %v", routes, err)
		}
		if _, err := n.Join(t.Context(), "gone"); err == nil {
			t.Error("joined a namespace that does not exist")
		}
		if ids, err := n.List(t.Context()); !slices.Equal(ids, []string{"vpn"}) {
			t.Errorf("attachments: %v, %v", ids, err)
		}
	})
}
