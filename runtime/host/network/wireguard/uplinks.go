package wireguard

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
)

const (
	maxEndpoints = 8
	overhead     = 80   // most bytes that a tunnel adds to a packet: IPv6, UDP, WireGuard
	minMTU       = 1280 // that of IPv6; a path with a smaller MTU gets a route of its own
	usualMTU     = 1500
)

// uplink is a link through which other hosts may be reachable.
type uplink struct {
	mtu      int
	networks []netip.Prefix // with the addresses of the link
}

// readUplinks updates the links of this machine, and the MTU of the devices: that of the smallest uplink without the overhead of a tunnel.
func (m *Mesh) readUplinks() {
	all, err := listUplinks(m.devices.links)
	if err != nil {
		m.config.Log.Error(err, "cannot list the links of this machine")
	}
	m.uplinks, m.mtu = all, usualMTU
	for _, u := range all {
		m.mtu = min(m.mtu, u.mtu)
	}
	m.mtu = max(m.mtu-overhead, minMTU)
}

func listUplinks(h *netlink.Handle) (out []uplink, err error) {
	all, err := netif.List(h.LinkList)
	for _, l := range all {
		a := l.Attrs()
		if a.Flags&unix.IFF_UP == 0 || !netif.IsUplink(a.Name) {
			continue
		}
		u := uplink{mtu: a.MTU}
		addrs, _ := netif.List(func() ([]netlink.Addr, error) { return h.AddrList(l, netlink.FAMILY_ALL) })
		for _, x := range addrs {
			if p := netif.Prefix(x.IPNet); p.Addr().IsGlobalUnicast() && x.Flags&(unix.IFA_F_DEPRECATED|unix.IFA_F_TENTATIVE|unix.IFA_F_TEMPORARY) == 0 {
				u.networks = append(u.networks, p)
			}
		}
		if len(u.networks) > 0 {
			out = append(out, u)
		}
	}
	return out, err
}

// endpoints returns where others may reach this node: the endpoints set by the operator, then the IPv4 and the IPv6 addresses of its links.
func endpoints(set []netip.AddrPort, uplinks []uplink, port int) []netip.AddrPort {
	out := slices.Clone(set)
	for _, v4 := range []bool{true, false} {
		for _, u := range uplinks {
			for _, n := range u.networks {
				if at := netip.AddrPortFrom(n.Addr(), uint16(port)); n.Addr().Is4() == v4 && !slices.Contains(out, at) {
					out = append(out, at)
				}
			}
		}
	}
	return out[:min(len(out), maxEndpoints)]
}

// onSameNetwork reports whether an endpoint is on a network of one of the uplinks.
func onSameNetwork(uplinks []uplink, at netip.AddrPort) bool {
	return slices.ContainsFunc(uplinks, func(u uplink) bool {
		return slices.ContainsFunc(u.networks, func(n netip.Prefix) bool { return n.Masked().Contains(at.Addr()) })
	})
}

// CheckNetwork returns an error if this host already uses a network that is chosen for tasks or services.
func CheckNetwork(network netip.Prefix) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("netlink: %w", err)
	}
	defer h.Close()
	return netif.CheckOverlap(h, network)
}
