package network

import (
	"context"
	"fmt"
	"strings"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/netif"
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
