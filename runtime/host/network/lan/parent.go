package lan

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
)

const maxVLAN = 4094

// findParent returns the machine's link to the network. It creates a missing VLAN.
func (c config) findParent() (netlink.Link, error) {
	links, err := netif.List(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	links = slices.DeleteFunc(links, func(l netlink.Link) bool { return !canBeParent(l) })
	if c.parent == "" {
		return c.linkOnSubnet(links)
	}
	parent := linkNamed(links, c.parent)
	if parent != nil && parent.Attrs().Group != linkGroup {
		return parent, checkNotWiFi(parent)
	}
	name, id := splitVLAN(c.parent)
	if trunk := linkNamed(links, name); trunk != nil {
		if err := checkNotWiFi(trunk); err != nil {
			return nil, err
		}
		return ensureVLAN(c.parent, trunk, id)
	}
	return nil, fmt.Errorf("the node has no Ethernet link %s; it has %s", name, uplinkNames(links))
}

// canBeParent leaves out Warren's own links, on which a task would be past the isolation of networks.
func canBeParent(l netlink.Link) bool {
	name := l.Attrs().Name
	return l.Attrs().EncapType == "ether" && !strings.HasPrefix(name, "warren") && !strings.HasPrefix(name, "wv")
}

func linkNamed(links []netlink.Link, name string) netlink.Link {
	for _, l := range links {
		if l.Attrs().Name == name || slices.Contains(l.Attrs().AltNames, name) {
			return l
		}
	}
	return nil
}

func uplinkNames(links []netlink.Link) string {
	var names []string
	for _, l := range links {
		if name := l.Attrs().Name; netif.IsUplink(name) && !isWiFiClient(l) {
			names = append(names, name)
		}
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

// linkOnSubnet does not choose among several wired links, since they may lead to different networks.
func (c config) linkOnSubnet(links []netlink.Link) (netlink.Link, error) {
	addresses, err := machineAddresses()
	if err != nil {
		return nil, err
	}
	subnet := c.address.Masked()
	found := slices.DeleteFunc(slices.Clone(links), func(l netlink.Link) bool {
		return !slices.ContainsFunc(addresses, func(a netlink.Addr) bool {
			return a.LinkIndex == l.Attrs().Index && subnet.Contains(netif.Prefix(a.IPNet).Addr())
		})
	})
	wired := slices.DeleteFunc(slices.Clone(found), isWiFiClient)
	if len(wired) == 0 && len(found) > 0 {
		return found[0], checkNotWiFi(found[0])
	}
	switch len(wired) {
	case 0:
		return nil, fmt.Errorf("the node has no address in %s; set parent to one of: %s", subnet, uplinkNames(links))
	case 1:
		return wired[0], nil
	}
	return nil, fmt.Errorf("the node has several links to %s; set parent to one of: %s", subnet, uplinkNames(found))
}

func machineAddresses() ([]netlink.Addr, error) {
	return netif.List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_V4) })
}

func checkCarrier(parent netlink.Link) error {
	switch attrs := parent.Attrs(); {
	case attrs.Flags&net.FlagUp == 0:
		return fmt.Errorf("the node's link %s is down", attrs.Name)
	case attrs.RawFlags&unix.IFF_RUNNING == 0:
		return fmt.Errorf("the node's link %s has no carrier", attrs.Name)
	}
	return nil
}

// splitVLAN splits a name such as eth0.10. It returns any other name whole.
func splitVLAN(name string) (trunk string, id int) {
	dot := strings.LastIndex(name, ".")
	id, err := strconv.Atoi(name[dot+1:])
	if dot < 1 || err != nil || id < 1 || id > maxVLAN {
		return name, 0
	}
	return name[:dot], id
}

// ensureVLAN creates a link that carries the frames of tasks, and on which the machine itself does not answer.
func ensureVLAN(name string, trunk netlink.Link, id int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex, attrs.Group = name, trunk.Attrs().Index, linkGroup
	switch err := netlink.LinkAdd(&netlink.Vlan{LinkAttrs: attrs, VlanId: id}); {
	case errors.Is(err, unix.EOPNOTSUPP):
		return nil, fmt.Errorf("%s needs the kernel module 8021q, and a card that supports VLANs", name)
	case err != nil && !errors.Is(err, unix.EEXIST):
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	link, err := netlink.LinkByName(name)
	if err != nil {
		return nil, fmt.Errorf("VLAN %d of %s has another name on the node; set parent to that", id, trunk.Attrs().Name)
	}
	// With rp_filter, a link without an address accepts nothing.
	if err := errors.Join(hideOtherAddresses(name), setSysctl("ipv4", name, "rp_filter", "1")); err != nil {
		return nil, err
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return nil, cmp.Or(checkCarrier(trunk), fmt.Errorf("bring up %s: %w", name, err))
	}
	return link, nil
}

// RemoveVLANs deletes the VLAN links that were created for tasks, unless somebody has given them an address.
func RemoveVLANs() error {
	machine := &netlink.Handle{}
	links, err := ownLinks(machine)
	for _, l := range links {
		addresses, failure := netif.Addresses(machine, l)
		if failure == nil && len(addresses) == 0 {
			failure = netif.IgnoreGone(machine.LinkDel(l))
		}
		err = errors.Join(err, failure)
	}
	return err
}
