package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/osfile"
)

var (
	// ipv6Tasks is followed by the IPv4 address of a task. All nodes use it, since it never leaves the machine.
	ipv6Tasks   = netip.MustParsePrefix("fd3b:9c61:e7a4::/96")
	ipv6Gateway = netip.MustParsePrefix("fe80::1/64")
)

func taskIPv6(a netip.Addr) netip.Prefix {
	address := ipv6Tasks.Addr().As16()
	copy(address[12:], a.AsSlice())
	return netip.PrefixFrom(netip.AddrFrom16(address), 128)
}

// ipv6Dir exists while anything of outbound IPv6 may be on the machine.
func (n *Network) ipv6Dir() string { return filepath.Join(n.config.RunDir, "ipv6") }

// WatchIPv6 starts outbound IPv6 when the machine gets an address, and repairs it, until ctx ends.
func (n *Network) WatchIPv6(ctx context.Context) error {
	unlock := n.lock("/configure")
	isOn, enabled := n.config.IPv6Outbound, n.ipv6Enabled.Next()
	unlock()
	if !isOn && !chans.Wait(ctx, enabled) {
		return nil
	}
	return netif.WatchIPv6(ctx, Bridge, func() {
		defer n.lock("/configure")()
		if c, configured := n.Current(); configured {
			n.configureIPv6(c)
		}
	})
}

// SetIPv6Outbound replaces Config.IPv6Outbound, also for running tasks.
func (n *Network) SetIPv6Outbound(on bool) {
	defer n.lock("/configure")()
	if n.config.IPv6Outbound == on {
		return
	}
	n.config.IPv6Outbound = on
	if on {
		n.ipv6Enabled.Broadcast()
	}
	if c, configured := n.Current(); configured {
		n.configureIPv6(c)
	}
}

// configureIPv6 only reports a failure, which must not take IPv4 from the tasks. The caller holds the lock of the
// configuration.
func (n *Network) configureIPv6(c host.NetworkConfig) {
	change := n.removeIPv6
	if n.config.IPv6Outbound {
		change = n.ensureIPv6
	}
	ignoreRouters := ipv6Setting{Bridge + "/accept_ra", "0"} // no task is the machine's router
	err := errors.Join(ignoreRouters.apply(), change(), n.syncFences(c))
	if err == nil {
		n.ipv6Failure = ""
	} else if err.Error() != n.ipv6Failure {
		n.ipv6Failure = err.Error()
		n.config.Log.Error(err, "cannot configure IPv6 of tasks")
	}
	if isMissing := n.config.IPv6Outbound && !n.hasIPv6.Load(); !isMissing {
		err = nil
	}
	if n.config.ReportIPv6 != nil {
		n.config.ReportIPv6(err)
	}
}

func machineHasIPv6() (bool, error) {
	uplinks, err := netif.Uplinks()
	for _, addresses := range uplinks {
		if slices.ContainsFunc(addresses, netip.Addr.Is6) {
			return true, nil
		}
	}
	return false, err
}

func (n *Network) ensureIPv6() error {
	if !osfile.Exists(n.ipv6Dir()) {
		if has, err := machineHasIPv6(); !has {
			return err
		}
		if err := os.Mkdir(n.ipv6Dir(), 0o700); err != nil {
			return err
		}
	}
	forwarding := ipv6Forwarding(n.ipv6Dir())
	egress := nftables.EgressIPv6{Tasks: ipv6Tasks, Bridge: Bridge}
	egress.OnlyTasks = !forwarding.othersWant()
	if err := egress.Apply(); err != nil { // before anything is forwarded
		return err
	}
	if err := forwarding.enable(); err != nil {
		return err
	}
	if err := n.setBridgeIPv6(true); err != nil {
		return err
	}
	err := egress.LimitSegments() // tasks get IPv6 also if the kernel refuses this
	if wasOn := n.hasIPv6.Swap(true); wasOn && n.ipv6Failure == "" {
		return err
	}
	return errors.Join(err, n.updateTasksIPv6())
}

func (n *Network) removeIPv6() error {
	if !osfile.Exists(n.ipv6Dir()) {
		return nil
	}
	n.hasIPv6.Store(false)
	if err := errors.Join(n.updateTasksIPv6(), n.setBridgeIPv6(false), ipv6Forwarding(n.ipv6Dir()).disable()); err != nil {
		return err
	}
	if err := nftables.RemoveIPv6(); err != nil {
		return err
	}
	return os.RemoveAll(n.ipv6Dir())
}

func (n *Network) setBridgeIPv6(on bool) error {
	bridge, err := netif.FindLink(n.links, Bridge)
	if bridge == nil {
		return err
	}
	return setIPv6(n.links, bridge, ipv6Gateway, &netlink.Route{Dst: netif.IPNet(ipv6Tasks)}, on)
}

func (n *Network) updateTasksIPv6() error {
	ids, err := n.namespaces()
	for _, id := range ids {
		if failure := n.updateTaskIPv6(id); failure != nil {
			err = errors.Join(err, fmt.Errorf("task %s: %w", id, failure))
		}
	}
	return err
}

// updateTaskIPv6 leaves an incomplete attachment to Attach.
func (n *Network) updateTaskIPv6(id string) error {
	defer n.lock(id)()
	address, err := readAddress(n.netnsPath(id))
	if !address.IsValid() {
		return err
	}
	outer, err := netif.FindLink(n.links, n.linkName(id))
	if outer == nil {
		return err
	}
	inside, err := netif.NamespaceHandle(n.netnsPath(id))
	if err != nil {
		return err
	}
	defer inside.Close()
	inner, err := netif.FindLink(inside, taskLink)
	if inner == nil {
		return err
	}
	err = setTaskIPv6(inside, inner, address.Addr(), n.hasIPv6.Load() && !isInternal(outer))
	return errors.Join(err, n.fitTask(id, inside))
}

func setTaskIPv6(inside *netlink.Handle, inner netlink.Link, address netip.Addr, on bool) error {
	route := &netlink.Route{
		Dst: netif.IPNet(netip.PrefixFrom(netip.IPv6Unspecified(), 0)), Gw: ipv6Gateway.Addr().AsSlice(),
		Priority: netif.FallbackMetric, // behind that of a VPN client in the task
	}
	err := setIPv6(inside, inner, taskIPv6(address), route, on)
	if errors.Is(err, unix.EACCES) { // the task has set disable_ipv6
		return nil
	}
	return err
}

// setIPv6 adds an address and a route to a link, or removes them.
func setIPv6(h *netlink.Handle, l netlink.Link, p netip.Prefix, route *netlink.Route, on bool) error {
	address := &netlink.Addr{IPNet: netif.IPNet(p), Flags: unix.IFA_F_NODAD}
	route.LinkIndex = l.Attrs().Index
	setAddress, setRoute, harmless := h.AddrAdd, h.RouteAdd, []error{unix.EEXIST}
	if !on {
		setAddress, setRoute, harmless = h.AddrDel, h.RouteDel, []error{unix.EADDRNOTAVAIL, unix.ENXIO, unix.ESRCH}
	}
	for _, err := range []error{setAddress(l, address), setRoute(route)} {
		if err != nil && !slices.ContainsFunc(harmless, func(e error) bool { return errors.Is(err, e) }) {
			return fmt.Errorf("configure IPv6 on %s: %w", l.Attrs().Name, err)
		}
	}
	return nil
}
