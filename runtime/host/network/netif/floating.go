package netif

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// FloatingLabel begins the label of a floating address. Such an address may move at any time, so a node never takes it for its own.
const FloatingLabel = "float-"

// Floating returns the floating addresses that this machine holds.
func Floating() (out []netip.Addr) {
	all, _ := List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_V4) })
	for _, a := range all {
		if strings.HasPrefix(a.Label, FloatingLabel) {
			out = append(out, Prefix(a.IPNet).Addr())
		}
	}
	return out
}

// WatchUplinks calls changed once at the start and then whenever an uplink or an IPv4 address may have changed, until ctx ends.
func WatchUplinks(ctx context.Context, changed func()) error {
	return watch(ctx, []uint{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR}, concernsUplink, changed)
}

func concernsUplink(m syscall.NetlinkMessage) bool {
	if m.Header.Type == unix.RTM_NEWLINK || m.Header.Type == unix.RTM_DELLINK {
		l, err := netlink.LinkDeserialize(nil, m.Data)
		return err != nil || IsUplink(l.Attrs().Name)
	}
	return isNews(m)
}

// isNews reports whether a message is about more than a floating address being added, which is repeated every few seconds.
func isNews(m syscall.NetlinkMessage) bool {
	if m.Header.Type != unix.RTM_NEWADDR {
		return true
	}
	attrs, _ := syscall.ParseNetlinkRouteAttr(&m)
	return !slices.ContainsFunc(attrs, func(a syscall.NetlinkRouteAttr) bool {
		return a.Attr.Type == unix.IFA_LABEL && strings.HasPrefix(string(a.Value), FloatingLabel)
	})
}
