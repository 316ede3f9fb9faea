package network

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/lan"
	"warren.io/warren/runtime/host/network/netif"
)

const (
	carrierTimeout = time.Second
	carrierPoll    = 200 * time.Microsecond
)

// Attach implements host.Network. It also repairs an existing attachment. It may be killed between any two steps because of their order: the file in
// the netns directory is created first, and everything after that can be found through it.
func (n *Network) Attach(_ context.Context, id string, want netip.Addr) (host.Attachment, error) {
	return n.attachAs(id, attachOptions{address: want})
}

type attachOptions struct {
	address        netip.Addr // used if it is valid and free
	internal, wide bool
	exclusive      bool // its LANs are its only way out
}

// isConfined reports whether the node routes nothing out of the cluster for the task.
func (o attachOptions) isConfined() bool { return o.internal || o.exclusive }

func (n *Network) attachAs(id string, want attachOptions) (host.Attachment, error) {
	if err := checkID(id); err != nil {
		return host.Attachment{}, err
	}
	defer n.lock(id)()
	c := n.current.Load()
	if c == nil {
		err := host.ErrNotReady
		if failed := n.configError.Load(); failed != nil {
			err = *failed
		}
		return host.Attachment{}, fmt.Errorf("attach %s: network is not configured: %w", id, err)
	}
	want.exclusive = n.lan.IsExclusive(n.netnsPath(id))
	if f, known, _ := n.fences.of(id); known { // the caller's template may be older
		want.internal = f.Internal
	}
	address, err := n.attach(id, want, *c)
	if err != nil {
		return host.Attachment{}, fmt.Errorf("attach %s: %w", id, err)
	}
	path, bridge := n.netnsPath(id), gateway(c.Subnet)
	if !n.dns.succeeded.Load() {
		go func() {
			if !n.dns.probe(path, bridge) {
				return
			}
			if err := n.UpdateResolvConf(); err != nil {
				n.config.Log.Error(err, "cannot write the resolv.conf of tasks")
			}
		}()
	}
	return host.Attachment{ID: id, NetNS: path, Address: address, Gateway: bridge, ResolvConf: n.dns.path}, nil
}

func (n *Network) attach(id string, want attachOptions, c host.NetworkConfig) (netip.Prefix, error) {
	bridge, err := n.links.LinkByName(Bridge)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("find bridge %s: %w", Bridge, err)
	}
	inside, made, err := netif.OpenNamespace(n.netnsPath(id))
	if err != nil {
		return netip.Prefix{}, err
	}
	defer inside.Close()
	outer, inner, err := n.findVeth(id, inside, made)
	if err != nil {
		return netip.Prefix{}, err
	}
	address, err := n.chooseAddress(id, inside, inner, want, c)
	if err != nil {
		return netip.Prefix{}, err
	}
	if outer == nil {
		if err := netif.InNamespace(n.netnsPath(id), forwardInTask); err != nil {
			return netip.Prefix{}, err
		}
		if outer, inner, err = n.createVeth(id, inside, bridge, address.Addr(), linkMTU); err != nil {
			return netip.Prefix{}, err
		}
	}
	if err := n.ensureOuter(id, outer, bridge, linkMTU); err != nil {
		return netip.Prefix{}, err
	}
	if want.exclusive || isInternal(outer) { // a task on trial may have been exclusive in its last attempt
		if err := lan.BlockNodes(n.netnsPath(id), c, want.exclusive); err != nil {
			return netip.Prefix{}, err
		}
	}
	confine := func() error { return n.confine(outer, address.Addr(), want, c) }
	if err := n.limit(id, address.Addr(), want.isConfined(), confine); err != nil {
		return netip.Prefix{}, err
	}
	if err := ensureInner(inside, inner, address, want, c); err != nil {
		return netip.Prefix{}, err
	}
	if n.hasIPv6.Load() {
		if err := setTaskIPv6(inside, inner, address.Addr(), !want.isConfined()); err != nil {
			n.config.Log.Error(err, "task starts without IPv6", "id", id)
		}
	}
	if err := n.fitTask(id, inside); err != nil {
		n.config.Log.Error(err, "task may send packets that are too large", "id", id)
	}
	if err := netif.InNamespace(n.netnsPath(id), shareTimestamps); err != nil {
		return netip.Prefix{}, err
	}
	n.attached.set(id, want)
	return netip.PrefixFrom(address.Addr(), c.Subnet.Bits()), awaitCarrier(n.links, n.linkName(id), Bridge)
}

// shareTimestamps makes the TCP timestamps of this namespace use the machine's clock without a random offset. A task sees all neighbours that connect
// through a virtual IP at the same address. When one reuses a port that another one had a moment ago, the timestamps show that the connection is a new
// one; otherwise it would be ignored for a second.
func shareTimestamps() error {
	return os.WriteFile("/proc/sys/net/ipv4/tcp_timestamps", []byte("2\n"), 0)
}

// awaitCarrier waits until the kernel has noticed that links are up, which takes a moment. Until then packets are lost, and are sent again only after a
// second, so that a longer wait would not help.
func awaitCarrier(h *netlink.Handle, names ...string) error {
	deadline := time.Now().Add(carrierTimeout)
	for _, name := range names {
		for {
			l, err := h.LinkByName(name)
			if err != nil {
				return fmt.Errorf("find link %s: %w", name, err)
			}
			if l.Attrs().OperState == netlink.OperUp || time.Now().After(deadline) {
				break
			}
			time.Sleep(carrierPoll) //nolint:forbidigo // with a deadline; a subscription to links costs more than these few calls
		}
	}
	return nil
}

// findVeth returns both ends of id's veth. It removes an end whose other end is missing or elsewhere, and then returns nil for both.
func (n *Network) findVeth(id string, inside *netlink.Handle, fresh bool) (outer, inner netlink.Link, err error) {
	if outer, err = netif.FindLink(n.links, n.linkName(id)); err != nil {
		return nil, nil, err
	}
	if !fresh {
		if inner, err = netif.FindLink(inside, taskLink); err != nil {
			return nil, nil, err
		}
	}
	if outer != nil && inner != nil && inner.Attrs().ParentIndex == outer.Attrs().Index && outer.Attrs().ParentIndex == inner.Attrs().Index {
		return outer, inner, nil
	}
	if outer != nil {
		if err := deleteLink(outer); err != nil {
			return nil, nil, err
		}
	}
	if inner != nil {
		if err := netif.IgnoreGone(inside.LinkDel(inner)); err != nil {
			return nil, nil, fmt.Errorf("delete %s in the namespace: %w", taskLink, err)
		}
	}
	return nil, nil, nil
}

// chooseAddress keeps the existing address if it is right, and otherwise allocates one.
func (n *Network) chooseAddress(
	id string, inside *netlink.Handle, inner netlink.Link, want attachOptions, c host.NetworkConfig,
) (netip.Prefix, error) {
	if inner != nil {
		addrs, err := netif.Addresses(inside, inner)
		if err != nil {
			return netip.Prefix{}, err
		}
		for _, a := range addrs {
			if p := netif.Prefix(a.IPNet); belongsTo(p, c.Subnet) && n.addresses.adopt(id, p) {
				return p, nil
			}
		}
	}
	address, err := n.addresses.take(c.Subnet, id, want.address)
	if wide, exists := c.WideSubnet(); err == nil && exists && want.wide {
		address = n.addresses.widen(id, wide.Bits())
	}
	return address, err
}

// createVeth creates the veth in one request, with the outer end on the bridge and the inner end in the namespace.
func (n *Network) createVeth(id string, inside *netlink.Handle, bridge netlink.Link, a netip.Addr, mtu int) (outer, inner netlink.Link, err error) {
	ns, err := os.Open(n.netnsPath(id))
	if err != nil {
		return nil, nil, err
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.MasterIndex, attrs.Flags = n.linkName(id), mtu, bridge.Attrs().Index, net.FlagUp
	veth := netlink.NewVeth(attrs)
	veth.PeerName, veth.PeerNamespace = taskLink, netlink.NsFd(ns.Fd())
	veth.PeerMTU, veth.PeerHardwareAddr = uint32(mtu), taskMAC(a)
	if err := n.links.LinkAdd(veth); err != nil {
		return nil, nil, fmt.Errorf("create link %s: %w", attrs.Name, err)
	}
	// A port of the bridge needs no link-local address, which would wake all who watch the machine's addresses.
	_ = n.links.LinkSetIP6AddrGenMode(veth, nl.IN6_ADDR_GEN_MODE_NONE) // the kernel may have no IPv6
	if inner, err = inside.LinkByName(taskLink); err != nil {
		return nil, nil, fmt.Errorf("find %s in the namespace: %w", taskLink, err)
	}
	return veth, inner, nil
}

// ensureOuter gives the node's end its alias, and makes it a port of the bridge that is up.
func (n *Network) ensureOuter(id string, outer, bridge netlink.Link, mtu int) error {
	if alias := linkAlias(n.config.Instance, id); outer.Attrs().Alias != alias {
		if err := n.links.LinkSetAlias(outer, alias); err != nil {
			return fmt.Errorf("set alias of link of %s: %w", id, err)
		}
	}
	if err := n.attachToBridge(outer, bridge); err != nil {
		return err
	}
	return ensureUp(n.links, outer, mtu)
}

// ensureInner brings up lo and eth0, with its address and routes.
func ensureInner(h *netlink.Handle, inner netlink.Link, address netip.Prefix, want attachOptions, c host.NetworkConfig) error {
	lo, err := h.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("find lo in the namespace: %w", err)
	}
	if err := ensureUp(h, lo, 0); err != nil {
		return err
	}
	// The link may have been created for another address, if we were killed before it got that. The address goes to another task, and two links
	// with the same MAC on a bridge take each other's packets.
	if mac := taskMAC(address.Addr()); !bytes.Equal(inner.Attrs().HardwareAddr, mac) {
		if err := h.LinkSetHardwareAddr(inner, mac); err != nil {
			return fmt.Errorf("set MAC of %s: %w", taskLink, err)
		}
	}
	if err := netif.SetAddress(h, inner, address); err != nil {
		return err
	}
	if err := ensureUp(h, inner, linkMTU); err != nil {
		return err
	}
	if err := ensureWideRoutes(h, inner, address, c); err != nil {
		return err
	}
	switch {
	case want.internal:
		return errors.Join(ensureClusterRoutes(h, inner, c), ensureMulticastRoutes(h, inner))
	case want.exclusive: // multicast goes to the LAN
		return ensureClusterRoutes(h, inner, c)
	}
	return ensureDefaultRoute(h, inner, gateway(c.Subnet))
}

func ensureDefaultRoute(h *netlink.Handle, inner netlink.Link, gw netip.Addr) error {
	routes, err := netif.List(func() ([]netlink.Route, error) { return h.RouteList(inner, netlink.FAMILY_V4) })
	if err != nil {
		return err
	}
	if slices.ContainsFunc(routes, func(r netlink.Route) bool { return netif.Prefix(r.Dst).Bits() <= 0 && r.Gw.Equal(gw.AsSlice()) }) {
		return nil
	}
	if err := h.RouteReplace(&netlink.Route{LinkIndex: inner.Attrs().Index, Gw: gw.AsSlice()}); err != nil {
		return fmt.Errorf("set default route via %s: %w", gw, err)
	}
	return nil
}

// ensureUp sets the MTU, unless it is 0, and brings the link up.
func ensureUp(h *netlink.Handle, l netlink.Link, mtu int) error {
	if err := setMTU(h, l, cmp.Or(mtu, l.Attrs().MTU)); err != nil {
		return err
	}
	if l.Attrs().Flags&net.FlagUp != 0 {
		return nil
	}
	if err := h.LinkSetUp(l); err != nil {
		return fmt.Errorf("bring up %s: %w", l.Attrs().Name, err)
	}
	return nil
}
