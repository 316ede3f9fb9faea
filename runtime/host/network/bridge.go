package network

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
)

// ErrSubnetInUse is returned by Configure while attachments have addresses of another subnet.
var ErrSubnetInUse = errors.New("subnet cannot change while tasks are attached")

const defaultMTU = 1500

// Configure implements host.Network. It also puts links back on the bridge that were removed from it.
func (n *Network) Configure(_ context.Context, c host.NetworkConfig) error {
	defer n.lock("/configure")() // no id contains a slash
	defer n.firstTry.Do(func() { close(n.configured) })
	c.MTU = cmp.Or(c.MTU, defaultMTU)
	c.Subnet = c.Subnet.Masked()
	n.wanted.Store(&c)
	return n.use(c)
}

// use configures the machine, and records the result for Attach. The caller holds the lock of the configuration.
func (n *Network) use(c host.NetworkConfig) error {
	if old, _ := n.Current(); old != c {
		defer n.lookAgain()
	}
	if err := n.configure(c); err != nil {
		err = fmt.Errorf("configure network %s: %w", c.Subnet, err)
		n.configError.Store(&err)
		return err
	}
	n.current.Store(&c)
	n.configError.Store(nil)
	n.dns.succeeded.Store(false)
	return nil
}

func (n *Network) configure(c host.NetworkConfig) error {
	if err := n.check(c); err != nil {
		return err
	}
	if err := os.MkdirAll(n.netnsDir(), 0o711); err != nil {
		return err
	}
	m, err := readMachine(n.links)
	if err != nil {
		return err
	}
	n.keepOutsiders(c, m) // before the bridge takes their addresses
	n.fitPackets(c, m)    // before the bridge grows beyond its ports
	bridge, err := n.ensureBridge(c)
	if err != nil {
		return err
	}
	if err := n.recordNetworks(bridge, c); err != nil {
		return err
	}
	if err := n.reattachLinks(bridge); err != nil {
		return err
	}
	if err := errors.Join(n.repairConfinement(c), n.syncFences(c)); err != nil { // before NAT lets tasks out
		return err
	}
	if _, isConfigured := n.Current(); !isConfigured {
		n.reserveFenced(c.Subnet)
	}
	if err := n.forwardForTasks(c, m); err != nil {
		return err
	}
	if err := n.ensureServiceRoutes(bridge, c); err != nil {
		return err
	}
	if err := (nftables.Egress{Subnet: c.Subnet, Bridge: Bridge, Tunnels: netif.TunnelPrefixes}).Apply(); err != nil {
		return err
	}
	n.noteRepeatedFINs()
	n.configureIPv6(c)
	if n.dns.config.StartDNS != nil {
		if err := nftables.AcceptDNS(Bridge); err != nil {
			return err
		}
	}
	return n.dns.write(gateway(c.Subnet))
}

// check returns an error if a configuration would take an address from a task, or cut off the host.
func (n *Network) check(c host.NetworkConfig) error {
	if !c.Subnet.IsValid() || !c.Subnet.Addr().Is4() || c.Subnet.Bits() > 30 || c.Subnet.Bits() < 8 {
		return errors.New("want an IPv4 subnet of /8 to /30")
	}
	if c.MTU < 576 || c.MTU > 65535 {
		return fmt.Errorf("MTU %d: must be 576 to 65535", c.MTU)
	}
	if id, p, found := n.addresses.outside(c.Subnet); found {
		return fmt.Errorf("%w: %s has %s", ErrSubnetInUse, id, p)
	}
	return n.checkMachine(c)
}

// checkMachine returns an error if another node uses the bridge, or the host the subnet.
func (n *Network) checkMachine(c host.NetworkConfig) error {
	links, err := netif.List(n.links.LinkList)
	if err != nil {
		return err
	}
	for _, l := range links {
		instance, id, ok := parseAlias(l.Attrs().Alias)
		if ok && isOurs(l) && instance != n.config.Instance {
			return fmt.Errorf("bridge %s carries task %s of another node (instance %s): each node needs its own network namespace; `warren reset` removes a node", Bridge, id, instance)
		}
	}
	return checkOverlap(n.links, c.Subnet, links)
}

// checkOverlap returns an error if the host has an address in the subnet: it would lose its route to that network.
func checkOverlap(h *netlink.Handle, subnet netip.Prefix, links []netlink.Link) error {
	for _, l := range links {
		if name := l.Attrs().Name; strings.HasPrefix(name, "warren") || isOurs(l) {
			continue
		}
		addrs, err := netif.Addresses(h, l)
		if err != nil {
			return err
		}
		for _, a := range addrs {
			if p := netif.Prefix(a.IPNet); p.IsValid() && subnet.Contains(p.Addr()) {
				return fmt.Errorf("the host has address %s on %s, inside the network of its tasks: give it another one, or change spec.taskNetwork with `warrenctl edit cluster`", p, l.Attrs().Name)
			}
		}
	}
	return nil
}

// ensureBridge creates or repairs the bridge.
func (n *Network) ensureBridge(c host.NetworkConfig) (netlink.Link, error) {
	l, err := netif.FindLink(n.links, Bridge)
	if err != nil {
		return nil, err
	}
	mac := bridgeMAC(n.config.Instance)
	if l == nil {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.MTU, attrs.HardwareAddr = Bridge, linkMTU, mac
		if err := n.links.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil {
			return nil, fmt.Errorf("create bridge %s: %w", Bridge, err)
		}
		if l, err = n.links.LinkByName(Bridge); err != nil {
			return nil, fmt.Errorf("find bridge %s: %w", Bridge, err)
		}
	}
	if l.Type() != "bridge" {
		return nil, fmt.Errorf("link %s is a %s, not a bridge", Bridge, l.Type())
	}
	if err := netif.SetAddress(n.links, l, netip.PrefixFrom(gateway(c.Subnet), c.Subnet.Bits())); err != nil {
		return nil, err
	}
	if !bytes.Equal(l.Attrs().HardwareAddr, mac) {
		if err := n.links.LinkSetHardwareAddr(l, mac); err != nil {
			return nil, fmt.Errorf("set MAC of %s: %w", Bridge, err)
		}
	}
	if err := n.disableSnooping(l); err != nil {
		return nil, err
	}
	return l, ensureUp(n.links, l, linkMTU)
}

// reattachLinks puts our links back on the bridge, in case somebody deleted it.
func (n *Network) reattachLinks(bridge netlink.Link) error {
	links, err := netif.List(n.links.LinkList)
	if err != nil {
		return err
	}
	for _, l := range links {
		if !isOurs(l) || l.Attrs().MasterIndex == bridge.Attrs().Index {
			continue
		}
		if err := netif.IgnoreGone(n.attachToBridge(l, bridge)); err != nil {
			return err
		}
	}
	return nil
}

// attachToBridge makes l a port of the bridge. Hairpin mode lets a task reach itself through an address of the node.
func (n *Network) attachToBridge(l, bridge netlink.Link) error {
	if l.Attrs().MasterIndex != bridge.Attrs().Index {
		if err := n.links.LinkSetMaster(l, bridge); err != nil {
			return fmt.Errorf("put %s on %s: %w", l.Attrs().Name, Bridge, err)
		}
	}
	if err := n.links.LinkSetHairpin(l, true); err != nil {
		return fmt.Errorf("set hairpin mode of %s: %w", l.Attrs().Name, err)
	}
	return nil
}
