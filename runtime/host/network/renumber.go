package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

// bridgeAlias records the cluster's networks on the bridge, where they last as long as the tasks that rely on them.
func bridgeAlias(c host.NetworkConfig) string {
	return fmt.Sprintf("%s%s, services %s, subnet %s", aliasPrefix, c.Tasks, c.Services, c.Subnet)
}

const aliasPrefix = "tasks "

// Renumbers reports whether the machine was configured for other networks or another subnet, also by an earlier
// process. It returns an error if the machine cannot use the new subnet: then its tasks are better off in the old one.
func (n *Network) Renumbers(c host.NetworkConfig) (bool, error) {
	bridge, err := netif.FindLink(n.links, Bridge)
	if err != nil {
		return false, err
	}
	_, _, differs := n.addresses.outside(c.Subnet)
	if bridge != nil && strings.HasPrefix(bridge.Attrs().Alias, aliasPrefix) {
		differs = differs || bridge.Attrs().Alias != bridgeAlias(c)
	}
	if !differs {
		return false, nil
	}
	n.wanted.Store(&c)
	n.lookAgain()
	return true, n.checkMachine(c)
}

// Stay takes the place of Configure while the node cannot move to other networks. It repairs those that the machine
// has, also from an earlier process. If they are unknown, Attach fails with the cause.
func (n *Network) Stay(mtu int, cause error) error {
	defer n.lock("/configure")()
	defer n.firstTry.Do(func() { close(n.configured) })
	c, known := n.Current()
	if !known {
		c, known = n.recordedNetworks()
	}
	if !known {
		n.configError.Store(&cause)
		return nil
	}
	c.MTU = cmp.Or(mtu, defaultMTU)
	n.wanted.CompareAndSwap(nil, &c)
	return n.use(c)
}

// recordedNetworks is the inverse of recordNetworks.
func (n *Network) recordedNetworks() (c host.NetworkConfig, known bool) {
	bridge, err := netif.FindLink(n.links, Bridge)
	if err != nil || bridge == nil {
		return c, false
	}
	tasks, rest, _ := strings.Cut(strings.TrimPrefix(bridge.Attrs().Alias, aliasPrefix), ", services ")
	services, subnet, _ := strings.Cut(rest, ", subnet ")
	var tasksErr, servicesErr, subnetErr error
	c.Tasks, tasksErr = netip.ParsePrefix(tasks)
	c.Services, servicesErr = netip.ParsePrefix(services)
	c.Subnet, subnetErr = netip.ParsePrefix(subnet)
	return c, errors.Join(tasksErr, servicesErr, subnetErr) == nil
}

// Unplug takes the links and addresses from all attachments, and removes the bridge with its routes, so that Configure
// accepts any networks. The namespaces stay, with the packet rules that init containers have set; Attach repairs them.
func (n *Network) Unplug(ctx context.Context) error {
	defer n.lock("/configure")()
	ids, err := n.List(ctx)
	if err != nil {
		return err
	}
	n.current.Store(nil)
	for _, id := range ids {
		if err := n.unplug(id); err != nil {
			return err
		}
	}
	return n.removeLink(Bridge) // last, since it shows an interrupted change to the next process
}

func (n *Network) unplug(id string) error {
	defer n.lock(id)()
	if err := n.removeLink(n.linkName(id)); err != nil {
		return err
	}
	n.addresses.release(id)
	return nil
}

func (n *Network) removeLink(name string) error {
	l, err := netif.FindLink(n.links, name)
	if l == nil {
		return err
	}
	return deleteLink(l)
}

func (n *Network) recordNetworks(bridge netlink.Link, c host.NetworkConfig) error {
	if bridge.Attrs().Alias == bridgeAlias(c) {
		return nil
	}
	if err := n.links.LinkSetAlias(bridge, bridgeAlias(c)); err != nil {
		return fmt.Errorf("set alias of %s: %w", Bridge, err)
	}
	return nil
}
