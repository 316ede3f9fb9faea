package network

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
)

const (
	// linkMTU is that of the bridge and its ports, whatever the uplinks carry: a task receives what the machine does.
	// The routes of a task limit what it sends.
	linkMTU = 1500
	// minIPv6MTU is also what programs such as QUIC take for granted.
	minIPv6MTU = 1280
	minMTU     = 576

	mtuProbing = "/proc/sys/net/ipv4/tcp_mtu_probing"
)

// routeSizes is what the routes of all tables say about the size of packets.
type routeSizes struct {
	mtu    int // of what tasks may send
	limits []nftables.SegmentLimit
}

func sizesOf(routes []netlink.Route, links []netlink.Link) routeSizes {
	byIndex := map[int]netlink.LinkAttrs{}
	for _, l := range links {
		byIndex[l.Attrs().Index] = *l.Attrs()
	}
	s := routeSizes{mtu: linkMTU}
	for _, r := range routes {
		link, to := byIndex[r.LinkIndex], destination(r)
		if r.Type != unix.RTN_UNICAST || r.Protocol == protocol {
			continue
		}
		if r.AdvMSS > 0 {
			s.limits = append(s.limits, nftables.SegmentLimit{To: to, Link: link.Name, MSS: r.AdvMSS})
		}
		mtu := cmp.Or(r.MTU, link.MTU, linkMTU)
		for _, hop := range r.MultiPath {
			mtu = min(mtu, cmp.Or(byIndex[hop.LinkIndex].MTU, linkMTU))
		}
		if isDefault := to.Bits() <= 1; isDefault { // VPNs add it in two halves
			s.mtu = min(s.mtu, max(mtu, minMTU))
		} else if netif.IsUplink(link.Name) {
			s.mtu = min(s.mtu, max(mtu, minIPv6MTU)) // one narrow route must not break programs on all others
		}
	}
	return s
}

// fitPackets makes the packets of tasks fit the routes of the machine. Tasks run also on a kernel that refuses a part
// of that, so a failure is only logged. The caller holds the lock of the configuration.
func (n *Network) fitPackets(c host.NetworkConfig, m *machine) {
	err := nftables.Segments{Tasks: cmp.Or(c.Tasks, c.Subnet), Limits: m.sizes.limits}.Apply()
	if failure := fmt.Sprint(err); failure != n.segmentsFailure {
		n.segmentsFailure = failure
		if err != nil {
			n.config.Log.Error(err, "connections of tasks may stall on routes with a small MTU")
		}
	}
	if mtu := int32(min(c.MTU, m.sizes.mtu)); n.sendMTU.Swap(mtu) != mtu {
		if err := n.fitTasks(); err != nil {
			n.config.Log.Error(err, "cannot change the MTU of running tasks")
		}
	}
}

func (n *Network) fitTasks() error {
	ids, err := n.namespaces()
	for _, id := range ids {
		if failure := n.fitRunningTask(id); failure != nil {
			err = errors.Join(err, fmt.Errorf("task %s: %w", id, failure))
		}
	}
	return err
}

// fitRunningTask leaves an incomplete attachment to Attach.
func (n *Network) fitRunningTask(id string) error {
	defer n.lock(id)()
	if !netif.IsNamespace(n.netnsPath(id)) {
		return nil
	}
	inside, err := netif.NamespaceHandle(n.netnsPath(id))
	if err != nil {
		return err
	}
	defer inside.Close()
	return n.fitTask(id, inside)
}

// fitTask limits what a task sends, and gives its links the MTU of new ones.
func (n *Network) fitTask(id string, inside *netlink.Handle) error {
	outer, outerErr := netif.FindLink(n.links, n.linkName(id))
	inner, innerErr := netif.FindLink(inside, taskLink)
	if outer == nil || inner == nil {
		return errors.Join(outerErr, innerErr)
	}
	link := linkMTU
	if taskHasLowered := inner.Attrs().MTU < outer.Attrs().MTU; taskHasLowered {
		link = inner.Attrs().MTU
	}
	send := min(int(n.sendMTU.Load()), link)
	if err := setRouteMTU(inside, inner, send); err != nil {
		return err
	}
	if err := setMTU(inside, inner, link); err != nil {
		return err
	}
	if err := setMTU(n.links, outer, linkMTU); err != nil {
		return err
	}
	// Not earlier, since the kernel raises the MTU of IPv6 routes with that of their link.
	return errors.Join(setIPv6RouteMTU(inside, inner, max(send, minIPv6MTU)), inheritProbing(n.netnsPath(id)))
}

// setRouteMTU changes the IPv4 routes of a task's link, except those to which the task has given an MTU itself.
// The route to the subnet tells which MTU is ours, so it changes last.
func setRouteMTU(h *netlink.Handle, inner netlink.Link, mtu int) error {
	routes, err := netif.List(func() ([]netlink.Route, error) { return h.RouteList(inner, netlink.FAMILY_V4) })
	i := slices.IndexFunc(routes, func(r netlink.Route) bool { return r.Protocol == unix.RTPROT_KERNEL })
	if err != nil || i < 0 {
		return err
	}
	subnet := routes[i]
	for _, r := range append(slices.Delete(routes, i, i+1), subnet) {
		if r.MTU != 0 && r.MTU != subnet.MTU {
			continue
		}
		if err := changeRoute(h, r, mtu); err != nil {
			return err
		}
	}
	return nil
}

// setIPv6RouteMTU changes the route of setTaskIPv6, if the task has it.
func setIPv6RouteMTU(h *netlink.Handle, inner netlink.Link, mtu int) error {
	routes, err := netif.List(func() ([]netlink.Route, error) { return h.RouteList(inner, netlink.FAMILY_V6) })
	i := slices.IndexFunc(routes, func(r netlink.Route) bool { return r.Priority == netif.FallbackMetric })
	if err != nil || i < 0 {
		return err
	}
	return changeRoute(h, routes[i], mtu)
}

// changeRoute does not bring back a route that a VPN client in the task has just deleted.
func changeRoute(h *netlink.Handle, r netlink.Route, mtu int) error {
	if r.MTU == mtu {
		return nil
	}
	r.MTU = mtu
	r.Flags &= unix.RTNH_F_ONLINK // the others are states
	if err := h.RouteChange(&r); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("set MTU of the route to %s: %w", destination(r), err)
	}
	return nil
}

// inheritProbing lets TCP in a namespace search for a working size if the machine does, unless the task has a mode.
func inheritProbing(path string) error {
	const off = "0\n"
	machine, err := os.ReadFile(mtuProbing)
	if err != nil || string(machine) == off {
		return err
	}
	return netif.InNamespace(path, func() error {
		if own, err := os.ReadFile(mtuProbing); string(own) != off {
			return err
		}
		return os.WriteFile(mtuProbing, machine, 0)
	})
}

func setMTU(h *netlink.Handle, l netlink.Link, mtu int) error {
	if l.Attrs().MTU == mtu {
		return nil
	}
	if err := h.LinkSetMTU(l, mtu); err != nil {
		return fmt.Errorf("set MTU of %s to %d: %w", l.Attrs().Name, mtu, err)
	}
	return nil
}
