package lan

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

var everywhere = netip.PrefixFrom(netip.IPv4Unspecified(), 0)

// ensureLink returns the link in a namespace. A new one is muted.
func (c config) ensureLink(namespace string, inside *netlink.Handle) (netlink.Link, error) {
	// On older kernels, the name of a new link has to be free on the machine, too.
	firstName := "warren-" + c.name()
	links, err := ownLinks(inside)
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		switch attrs := l.Attrs(); {
		case attrs.Alias == c.alias():
			return l, nil
		case attrs.Name == c.name(), attrs.Name == firstName: // it is incomplete
			if err := inside.LinkDel(l); err != nil {
				return nil, fmt.Errorf("delete %s: %w", attrs.Name, err)
			}
		}
	}
	parent, err := c.findParent()
	if err != nil {
		return nil, err
	}
	if err := addMacvlan(&netlink.Handle{}, parent, namespace, firstName, c.mac); err != nil {
		return nil, err
	}
	link, err := inside.LinkByName(firstName)
	if err != nil {
		return nil, err
	}
	if err := inside.LinkSetName(link, c.name()); err != nil {
		return nil, fmt.Errorf("name its link %s: %w", c.name(), err)
	}
	link.Attrs().Name = c.name()
	return link, c.configure(namespace, inside, link)
}

func addMacvlan(machine *netlink.Handle, parent netlink.Link, namespace, name string, mac net.HardwareAddr) error {
	target, err := os.Open(namespace)
	if err != nil {
		return err
	}
	defer target.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr, attrs.Group = name, mac, linkGroup
	attrs.ParentIndex, attrs.Namespace = parent.Attrs().Index, netlink.NsFd(target.Fd())
	switch err := machine.LinkAdd(&netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}); {
	case errors.Is(err, unix.EOPNOTSUPP):
		return errors.New("the node's kernel lacks the module macvlan")
	case errors.Is(err, unix.EBUSY):
		return fmt.Errorf("%s belongs to a bridge, a bond or ipvlan; choose another parent", parent.Attrs().Name)
	case err != nil:
		return fmt.Errorf("create a macvlan link on %s: %w", parent.Attrs().Name, err)
	}
	return nil
}

func (c config) configure(namespace string, inside *netlink.Handle, link netlink.Link) error {
	if err := mute(inside, link); err != nil {
		return err
	}
	if err := netif.InNamespace(namespace, func() error { return hideOtherAddresses(c.name()) }); err != nil {
		return err
	}
	if err := inside.LinkSetUp(link); errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("the node or another of its containers has the MAC %s", c.mac)
	} else if err != nil {
		return fmt.Errorf("bring up %s: %w", c.name(), err)
	}
	if err := netif.SetAddress(inside, link, c.address); err != nil {
		return err
	}
	for _, route := range c.routes() {
		route.LinkIndex = link.Attrs().Index
		route.Priority = c.number // the first link wins
		if err := inside.RouteReplace(&route); err != nil {
			return fmt.Errorf("set route to %s: %w", route.Dst, err)
		}
	}
	return inside.LinkSetAlias(link, c.alias())
}

func (c config) routes() (all []netlink.Route) {
	if c.gateway.IsValid() {
		return []netlink.Route{{Dst: netif.IPNet(everywhere), Gw: c.gateway.AsSlice()}}
	}
	for _, to := range nft.MulticastDestinations { // discovery is what most programs are on the LAN for
		all = append(all, netlink.Route{Dst: netif.IPNet(to), Scope: netlink.SCOPE_LINK})
	}
	return all
}

// hideOtherAddresses limits ARP on a link to its own addresses. It also turns IPv6 off, as Docker does: a router's
// advertisement would give the link a public address.
func hideOtherAddresses(link string) error {
	return errors.Join(
		setSysctl("ipv4", link, "arp_ignore", "1"),
		setSysctl("ipv4", link, "arp_announce", "2"),
		setSysctl("ipv6", link, "disable_ipv6", "1"),
	)
}

func setSysctl(family, link, name, value string) error {
	err := os.WriteFile("/proc/sys/net/"+family+"/conf/"+link+"/"+name, []byte(value), 0)
	if errors.Is(err, fs.ErrNotExist) { // the kernel may have no IPv6
		return nil
	}
	return err
}

// blackhole discards all that a link sends. Programs notice as little as of a pulled cable: they keep their address,
// routes and multicast groups, and get no errors.
func blackhole(link netlink.Link) netlink.Qdisc {
	attrs := netlink.QdiscAttrs{LinkIndex: link.Attrs().Index, Parent: netlink.HANDLE_ROOT}
	return &netlink.GenericQdisc{QdiscAttrs: attrs, QdiscType: "blackhole"}
}

func isMuted(h *netlink.Handle, link netlink.Link) (bool, error) {
	all, err := netif.List(func() ([]netlink.Qdisc, error) { return h.QdiscList(link) })
	return slices.ContainsFunc(all, func(q netlink.Qdisc) bool { return q.Type() == blackhole(link).Type() }), err
}

func mute(h *netlink.Handle, link netlink.Link) error {
	muted, err := isMuted(h, link)
	if err == nil && !muted {
		err = h.QdiscReplace(blackhole(link))
	}
	if err != nil {
		return fmt.Errorf("mute %s, which needs a kernel with CONFIG_NET_SCHED: %w", link.Attrs().Name, err)
	}
	return nil
}

func unmute(h *netlink.Handle, link netlink.Link) error {
	if err := h.QdiscDel(blackhole(link)); err != nil {
		return fmt.Errorf("unmute %s: %w", link.Attrs().Name, err)
	}
	return nil
}

func ownLinks(h *netlink.Handle) ([]netlink.Link, error) {
	all, err := netif.List(h.LinkList)
	return slices.DeleteFunc(all, func(l netlink.Link) bool { return l.Attrs().Group != linkGroup }), err
}

// removeLinks deletes the links of a namespace, which need not exist, except those that were made for keep.
func removeLinks(namespace string, keep []config) error {
	if !netif.IsNamespace(namespace) {
		return nil
	}
	inside, err := netif.NamespaceHandle(namespace)
	if err != nil {
		return err
	}
	defer inside.Close()
	links, err := ownLinks(inside)
	for _, l := range links {
		if !slices.ContainsFunc(keep, func(c config) bool { return c.alias() == l.Attrs().Alias }) {
			err = errors.Join(err, netif.IgnoreGone(inside.LinkDel(l)))
		}
	}
	return err
}
