package floating

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/floating/election"
	"warren.io/warren/runtime/host/network/netif"
)

// uplink is a link on the network of a floating address.
type uplink struct {
	index int
	name  string
	mac   election.MAC
	own   netip.Addr // of this machine in that network
}

// machine has the links and IPv4 addresses of this machine at one time.
type machine struct {
	links    []netlink.Link
	own      []netlink.Addr
	floating []netlink.Addr // those that this node has added
}

// readMachine takes the addresses with a label for floating ones.
func readMachine(label string) (m machine, err error) {
	if m.links, err = netif.List(netlink.LinkList); err != nil {
		return m, fmt.Errorf("list links: %w", err)
	}
	all, err := netif.List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_V4) })
	if err != nil {
		return m, fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range all {
		if a.Label == label {
			m.floating = append(m.floating, a)
		} else {
			m.own = append(m.own, a)
		}
	}
	return m, nil
}

func addressOf(a netlink.Addr) netip.Addr { return netif.Prefix(a.IPNet).Addr() }

// holds reports whether a link has a floating address.
func (m *machine) holds(link int, address netip.Addr) bool {
	return slices.ContainsFunc(m.floating, func(a netlink.Addr) bool { return a.LinkIndex == link && addressOf(a) == address })
}

// hasMAC reports whether a hardware address is one of this machine. Linux answers for an address on all links to the same network.
func (m *machine) hasMAC(mac election.MAC) bool {
	return slices.ContainsFunc(m.links, func(l netlink.Link) bool { return slices.Equal(l.Attrs().HardwareAddr, mac[:]) })
}

// linkFor returns the link for an address: the one that has it, or else the first that can.
func (m *machine) linkFor(address netip.Addr) (found uplink, err error) {
	if slices.ContainsFunc(m.own, func(a netlink.Addr) bool { return addressOf(a) == address }) {
		return found, fmt.Errorf("the machine already has %s, from another source", address)
	}
	for _, l := range m.links {
		at := l.Attrs()
		i := slices.IndexFunc(m.own, func(a netlink.Addr) bool { return a.LinkIndex == at.Index && netif.Prefix(a.IPNet).Contains(address) })
		if i < 0 || !netif.IsUplink(at.Name) {
			continue
		}
		switch own := netif.Prefix(m.own[i].IPNet); {
		case address == own.Masked().Addr():
			return uplink{}, fmt.Errorf("%s is the address of the network %s itself", address, own.Masked())
		case !own.Contains(address.Next()):
			return uplink{}, fmt.Errorf("%s is the broadcast address of %s", address, own.Masked())
		case len(at.HardwareAddr) != len(found.mac) || at.RawFlags&unix.IFF_NOARP != 0:
			err = fmt.Errorf("%s does not use ARP", at.Name)
		case at.RawFlags&unix.IFF_RUNNING == 0:
			err = fmt.Errorf("%s has no carrier", at.Name)
		case found.index == 0 || m.holds(at.Index, address):
			found = uplink{at.Index, at.Name, election.MAC(at.HardwareAddr), own.Addr()}
		}
	}
	if found.index != 0 {
		return found, nil
	}
	return found, cmp.Or(err, fmt.Errorf("no interface is on the network of %s", address))
}

// assignment returns how a link has a floating address. With all 32 bits it brings no route and is the source of no connection. It is
// deprecated from the start, so that no program takes it for an address of the machine.
func assignment(link int, address netip.Addr, label string) *netlink.Addr {
	return &netlink.Addr{LinkIndex: link, IPNet: netif.IPNet(netip.PrefixFrom(address, address.BitLen())), Label: label,
		ValidLft: int(election.Lifetime.Seconds())}
}

func unassign(link int, address netip.Addr, label string) error {
	if err := netlink.AddrDel(nil, assignment(link, address, label)); netif.IgnoreGone(err) != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove %s: %w", address, err)
	}
	return nil
}

// Remove removes the floating addresses of a node that does not run.
func Remove(instance string) error {
	m, err := readMachine(netif.FloatingLabel + instance)
	for _, a := range m.floating {
		err = errors.Join(err, unassign(a.LinkIndex, addressOf(a), a.Label))
	}
	return err
}
