package network

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// The kernel forwards an IPv4 packet if the link by which it has arrived has the setting "forwarding". Warren sets it
// for single links. So ip_forward, which sets it for all, always says what the owner of the machine wants.

const forwarding = "forwarding"

func ownerRoutes() bool { return readSysctl("all", forwarding) != off }

// linksOnlyForTasks returns the links that tasks need, and on which the owner has not turned forwarding on.
func (m *machine) linksOnlyForTasks() (names []string) {
	if ownerRoutes() {
		return nil
	}
	for index, l := range m.links {
		name := l.Attrs().Name
		value := readSysctl(name, forwarding)
		if value == onByWarren || value == off && m.isRouted(index) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// forwardForTasks turns forwarding on, once rules confine it to tasks. It follows keepOutsiders, which sets the routing
// rules. The caller holds the lock of the configuration.
func (n *Network) forwardForTasks(c host.NetworkConfig, m *machine) error {
	err := nftables.Forwarding{
		Bridge: Bridge, Subnet: c.Subnet, Tunnels: netif.TunnelPrefixes,
		OnlyForTasks: m.onlyForTasks, DirectAccess: n.config.DirectAccess,
	}.Apply()
	// The node reports a kernel without nft_ct. Its tasks still run, confined by the routing rules alone.
	canDoWithout := errors.Is(err, os.ErrNotExist) && n.hasRules
	if err != nil && !canDoWithout {
		return err
	}
	n.allowReentry(m)
	err = writeSysctl(Bridge, forwarding, on)
	for _, name := range m.onlyForTasks {
		err = errors.Join(err, replaceSysctl(name, forwarding, off, onByWarren))
	}
	if err != nil {
		return fmt.Errorf("enable IP forwarding: %w", err)
	}
	return nil
}

// allowReentry prepares the links by which clients of published ports may arrive. If the kernel cannot do that, the load
// balancer notices. The bridge is always among them, so that it can also tell on a machine without an uplink.
func (n *Network) allowReentry(m *machine) {
	links := map[int]string{}
	for index, l := range m.links {
		if m.isRouted(index) || l.Type() == "vrf" {
			links[index] = l.Attrs().Name
		}
	}
	if bridge, err := n.links.LinkByName(Bridge); err == nil {
		links[bridge.Attrs().Index] = Bridge
	}
	err := nft.SetReentry(links)
	if failure := fmt.Sprint(err); err != nil && failure != n.reentryFailure {
		n.config.Log.Info("published ports may be closed while this machine has a firewall", "cause", failure)
	}
	n.reentryFailure = fmt.Sprint(err)
}

// restoreSysctls turns off what Warren has turned on for the machine's links.
func (n *Network) restoreSysctls() error {
	links, err := netif.List(n.links.LinkList)
	owners := readSysctl("all", forwarding)
	for _, l := range links {
		name := l.Attrs().Name
		err = errors.Join(err,
			replaceSysctl(name, forwarding, onByWarren, owners),
			replaceSysctl(name, validMark, onByWarren, off))
	}
	return err
}

// ipForwardMutex lets one thread at a time write ip_forward. That write spins until the kernel's lock for all links is
// free, so the writes of many starting tasks would keep the holder of that lock from the processors.
var ipForwardMutex sync.Mutex

// forwardInTask turns forwarding on in a new namespace. Docker's containers inherit that from the machine, and VPN
// servers rely on it.
func forwardInTask() error {
	ipForwardMutex.Lock()
	defer ipForwardMutex.Unlock()
	return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1\n"), 0)
}
