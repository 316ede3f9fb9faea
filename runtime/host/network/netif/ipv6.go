package netif

import (
	"context"
	"encoding/binary"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// WatchIPv6 calls changed at the start, and then when the machine gets a global IPv6 address, its forwarding is
// switched, or a bridge loses an IPv6 route, until ctx ends. The links of tasks come and go without a call.
func WatchIPv6(ctx context.Context, bridge string, changed func()) error {
	matters := func(m syscall.NetlinkMessage) bool {
		switch m.Header.Type {
		case unix.RTM_NEWADDR:
			return len(m.Data) >= unix.SizeofIfAddrmsg && nl.DeserializeIfAddrmsg(m.Data).Scope == unix.RT_SCOPE_UNIVERSE
		case unix.RTM_NEWNETCONF:
			const header, linkAttribute = 4, 1
			return linkIndexIn(m, header, linkAttribute) < 0 // all links, or their default
		case unix.RTM_DELROUTE:
			l, err := netlink.LinkByName(bridge)
			return err == nil && linkIndexIn(m, unix.SizeofRtMsg, unix.RTA_OIF) == l.Attrs().Index
		}
		return false
	}
	groups := []uint{unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_NETCONF, unix.RTNLGRP_IPV6_ROUTE}
	return watch(ctx, groups, matters, changed)
}

// linkIndexIn returns an attribute that follows the header of a message, or 0.
func linkIndexIn(m syscall.NetlinkMessage, header int, attribute uint16) int {
	all, _ := nl.ParseRouteAttr(m.Data[min(header, len(m.Data)):])
	for _, a := range all {
		if a.Attr.Type == attribute && len(a.Value) == 4 {
			return int(int32(binary.NativeEndian.Uint32(a.Value)))
		}
	}
	return 0
}
