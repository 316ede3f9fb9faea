package netif

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// maxTries is how many times a list is read that changes meanwhile.
const maxTries = 20

// List calls a function that lists something again if the kernel's table changed meanwhile, since the list may then be incomplete.
func List[T any](list func() ([]T, error)) (all []T, err error) {
	for range maxTries {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return all, err
}

// Addresses returns the IPv4 addresses of a link.
func Addresses(h *netlink.Handle, l netlink.Link) ([]netlink.Addr, error) {
	all, err := List(func() ([]netlink.Addr, error) { return h.AddrList(l, netlink.FAMILY_V4) })
	if err != nil {
		return nil, fmt.Errorf("list addresses of %s: %w", l.Attrs().Name, err)
	}
	return all, nil
}

// SetAddress makes want the only IPv4 address of a link.
func SetAddress(h *netlink.Handle, l netlink.Link, want netip.Prefix) error {
	all, err := Addresses(h, l)
	if err != nil {
		return err
	}
	there := false
	for _, a := range all {
		if Prefix(a.IPNet) == want {
			there = true
		} else if err := h.AddrDel(l, &a); err != nil {
			return fmt.Errorf("remove address %s from %s: %w", a.IPNet, l.Attrs().Name, err)
		}
	}
	if there {
		return nil
	}
	if err := h.AddrAdd(l, &netlink.Addr{IPNet: IPNet(want)}); err != nil {
		return fmt.Errorf("add address %s to %s: %w", want, l.Attrs().Name, err)
	}
	return nil
}

// FindLink returns the link with a name, or nil if there is none.
func FindLink(h *netlink.Handle, name string) (netlink.Link, error) {
	l, err := h.LinkByName(name)
	if err == nil {
		return l, nil
	}
	if IgnoreGone(err) != nil {
		return nil, fmt.Errorf("find link %s: %w", name, err)
	}
	return nil, nil
}

// IgnoreGone returns nil if err means that a link, address, route or rule does not exist, and err otherwise.
func IgnoreGone(err error) error {
	var notFound netlink.LinkNotFoundError
	if errors.As(err, &notFound) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ESRCH) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// IPNet returns p in the form that netlink uses.
func IPNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// Prefix is the inverse of IPNet. It returns the zero Prefix for nil.
func Prefix(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	a, ok := netip.AddrFromSlice(n.IP)
	ones, _ := n.Mask.Size()
	if !ok {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(a.Unmap(), ones)
}
