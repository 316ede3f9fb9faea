// Package netif reads and watches the network interfaces, addresses and routes of this machine, and speaks ARP on them.
package netif

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// FallbackMetric is the metric of a route that is used only if there is no other.
const FallbackMetric = 1 << 24

// MeshProtocol identifies the routes to other nodes.
const MeshProtocol = 87

// LoopbackIndex is the index of the link lo in every namespace.
const LoopbackIndex = 1

// RelayTable has the routes for the packets that a node relays.
const RelayTable = 7073

// TunnelPrefixes are the name prefixes of the links to other nodes.
var TunnelPrefixes = []string{"wgd-", "wgr-"}

var (
	// ownPrefixes are the name prefixes of Warren's links, except those of single tasks.
	ownPrefixes = append([]string{"warren"}, TunnelPrefixes...)
	// localPrefixes are the name prefixes of all links that lead to containers and virtual machines on this host.
	localPrefixes = append([]string{"lo", "wv", "docker", "br-", "veth", "virbr", "cni", "podman", "flannel", "lxc", "tap", "vnet"}, ownPrefixes...)
)

// IsUplink reports whether other hosts may be reachable through the link with this name.
func IsUplink(name string) bool { return !hasPrefix(name, localPrefixes) }

func hasPrefix(name string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}

// Uplinks returns the links through which other hosts may be reachable, with the global addresses of this machine on them. Network cards
// without an address are included, floating addresses are not.
func Uplinks() (map[string][]netip.Addr, error) { return addressesByLink(IsUplink) }

// MachineLinks is like Uplinks, but includes the bridges of other programs: nodes may be their guests.
func MachineLinks() (map[string][]netip.Addr, error) {
	return addressesByLink(func(name string) bool {
		return !hasPrefix(name, ownPrefixes) && !hasPrefix(name, []string{"lo", "wv", "veth"})
	})
}

func addressesByLink(include func(name string) bool) (map[string][]netip.Addr, error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	out, floating := map[string][]netip.Addr{}, Floating()
	for _, l := range all {
		if !include(l.Name) {
			continue
		}
		addresses, err := l.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list addresses of %s: %w", l.Name, err)
		}
		if len(addresses) == 0 && len(l.HardwareAddr) == 0 {
			continue // the kernel makes such a link for each kind of tunnel
		}
		out[l.Name] = nil
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() && !slices.Contains(floating, p.Addr().Unmap()) {
				out[l.Name] = append(out[l.Name], p.Addr().Unmap())
			}
		}
	}
	return out, nil
}

// HasRouteTo reports whether this machine has a route to other hosts in a network, besides the default route.
func HasRouteTo(network netip.Prefix) bool {
	all, _ := List(func() ([]netlink.Route, error) {
		// A VPN may have a table of its own.
		anyTable := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
		return netlink.RouteListFiltered(netlink.FAMILY_V4, anyTable, netlink.RT_FILTER_TABLE)
	})
	return slices.ContainsFunc(all, func(r netlink.Route) bool {
		to := Prefix(r.Dst)
		if to.Bits() <= 0 || !to.Overlaps(network) {
			return false
		}
		l, err := netlink.LinkByIndex(r.LinkIndex)
		return err == nil && IsUplink(l.Attrs().Name)
	})
}

// CheckOverlap returns an error if this host has an address in a network that Warren is to use: the host would lose its route there.
func CheckOverlap(h *netlink.Handle, network netip.Prefix) error {
	all, err := List(h.LinkList)
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	for _, l := range all {
		name := l.Attrs().Name
		if hasPrefix(name, ownPrefixes) || strings.HasPrefix(name, "wv") {
			continue
		}
		addrs, err := Addresses(h, l)
		if err != nil {
			return err
		}
		for _, a := range addrs {
			if p := Prefix(a.IPNet); p.IsValid() && p.Masked().Overlaps(network) {
				return fmt.Errorf("%s overlaps with %s, which this host has on %s", network, p.Masked(), name)
			}
		}
	}
	return nil
}

// WatchAddresses calls changed once at the start and then whenever addresses of this machine, or also its routes, may have changed, until ctx
// ends. A change while the function runs causes another call.
func WatchAddresses(ctx context.Context, routes bool, changed func()) error {
	groups := []uint{unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR}
	if routes {
		groups = append(groups, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE)
	}
	return watch(ctx, groups, isNews, changed)
}

// RouteProtocol identifies the routes to virtual IPs and outsiders, and the routing rules for them.
const RouteProtocol = 88

// WatchIPv4 is like WatchAddresses with routes, but ignores what Warren causes itself with each task and service: the
// IPv6 addresses of links, and new routes of RouteProtocol. It also reports a new MTU of an uplink, and the removal
// of a qdisc or filter from lo.
func WatchIPv4(ctx context.Context, changed func()) error {
	mtus := linkMTUs{}
	matters := func(m syscall.NetlinkMessage) bool {
		if m.Header.Type == unix.RTM_NEWLINK || m.Header.Type == unix.RTM_DELLINK {
			return mtus.update(m)
		}
		if m.Header.Type >= unix.RTM_NEWQDISC {
			isRemoval := m.Header.Type == unix.RTM_DELQDISC || m.Header.Type == unix.RTM_DELTFILTER
			return isRemoval && len(m.Data) >= nl.SizeofTcMsg && nl.DeserializeTcMsg(m.Data).Ifindex == LoopbackIndex
		}
		return isNews(m) && !isOwnRoute(m, unix.RTM_NEWROUTE)
	}
	return watch(ctx, []uint{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_TC}, matters, changed)
}

// linkMTUs has the last reported MTU of links, by index. Wireless links report every scan.
type linkMTUs map[int]int

// update reports whether a message about a link has another MTU than the last one.
func (known linkMTUs) update(m syscall.NetlinkMessage) bool {
	l, err := netlink.LinkDeserialize(nil, m.Data)
	if err != nil {
		return false
	}
	a := l.Attrs()
	if m.Header.Type == unix.RTM_DELLINK {
		delete(known, a.Index)
		return false
	}
	if !IsUplink(a.Name) || a.MTU == 0 || a.MTU == known[a.Index] {
		return false
	}
	known[a.Index] = a.MTU
	return true
}

func isOwnRoute(m syscall.NetlinkMessage, event uint16) bool {
	return m.Header.Type == event && len(m.Data) >= unix.SizeofRtMsg && nl.DeserializeRtMsg(m.Data).Protocol == RouteProtocol
}

// WatchRemovals calls removed whenever another program may have removed something that Warren needs, until ctx ends. Tools that configure the
// network of a machine remove addresses, routes and rules they do not know, or turn forwarding off.
func WatchRemovals(ctx context.Context, removed func()) error {
	groups := []uint{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV4_NETCONF}
	return watch(ctx, groups, isRemoval, removed)
}

func isRemoval(m syscall.NetlinkMessage) bool {
	switch m.Header.Type {
	case unix.RTM_NEWNETCONF: // each new link reports its settings
		return !isAboutTaskLink(m)
	case unix.RTM_DELADDR, unix.RTM_DELROUTE, unix.RTM_DELRULE:
		return !isOwnRoute(m, unix.RTM_DELROUTE) // the caller of WatchIPv4 repairs those
	case unix.RTM_NEWRULE: // it may hide ours
		return true
	case unix.RTM_NEWLINK, unix.RTM_DELLINK: // the kernel does not report the routes lost with a link that goes down
		l, err := netlink.LinkDeserialize(nil, m.Data)
		return err == nil && hasPrefix(l.Attrs().Name, ownPrefixes) && (m.Header.Type == unix.RTM_DELLINK || l.Attrs().Flags&net.FlagUp == 0)
	}
	return false
}

// isAboutTaskLink reports whether a message has the IP settings of a task's link. A port of a bridge uses none of them.
func isAboutTaskLink(m syscall.NetlinkMessage) bool {
	const header, linkIndex = 4, 1 // struct netconfmsg, NETCONFA_IFINDEX
	attrs, _ := nl.ParseRouteAttr(m.Data[min(header, len(m.Data)):])
	for _, a := range attrs {
		if a.Attr.Type == linkIndex && len(a.Value) == 4 {
			l, err := netlink.LinkByIndex(int(int32(nl.NativeEndian().Uint32(a.Value))))
			return err == nil && strings.HasPrefix(l.Attrs().Name, "wv")
		}
	}
	return false
}

// watch calls changed for messages of the kernel that matter, and also at the start and after messages were lost.
func watch(ctx context.Context, groups []uint, matters func(syscall.NetlinkMessage) bool, changed func()) error {
	s, err := nl.Subscribe(unix.NETLINK_ROUTE, groups...)
	if err != nil {
		return fmt.Errorf("watch the network of this machine: %w", err)
	}
	defer context.AfterFunc(ctx, s.Close)()
	changed()
	for {
		all, _, err := s.Receive()
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !errors.Is(err, unix.ENOBUFS) && !errors.Is(err, unix.EINTR):
			s.Close()
			return fmt.Errorf("watch the network of this machine: %w", err)
		}
		if len(all) == 0 || slices.ContainsFunc(all, matters) {
			changed()
		}
	}
}
