package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

// Join implements host.Network. Unlike Attach it repairs nothing: a VPN client replaces the default route, and with the one of the
// bridge the tasks that share its namespace would bypass the tunnel.
func (n *Network) Join(_ context.Context, id string) (host.Attachment, error) {
	if err := checkID(id); err != nil {
		return host.Attachment{}, err
	}
	defer n.lock(id)()
	c := n.current.Load()
	if c == nil {
		return host.Attachment{}, fmt.Errorf("join %s: network is not configured: %w", id, host.ErrNotReady)
	}
	address, err := n.addressOf(id, c.Subnet)
	if err != nil {
		return host.Attachment{}, fmt.Errorf("join the network of %s: %w", id, err)
	}
	return host.Attachment{ID: id, NetNS: n.netnsPath(id), Address: address, Gateway: gateway(c.Subnet), ResolvConf: n.dns.path}, nil
}

// addressOf returns the address that an attachment has in a subnet.
func (n *Network) addressOf(id string, subnet netip.Prefix) (netip.Prefix, error) {
	if !netif.IsNamespace(n.netnsPath(id)) {
		return netip.Prefix{}, errors.New("it does not exist")
	}
	inside, err := netif.NamespaceHandle(n.netnsPath(id))
	if err != nil {
		return netip.Prefix{}, err
	}
	defer inside.Close()
	inner, err := inside.LinkByName(taskLink)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("find %s in the namespace: %w", taskLink, err)
	}
	all, err := netif.Addresses(inside, inner)
	if err != nil {
		return netip.Prefix{}, err
	}
	for _, a := range all {
		if p := netif.Prefix(a.IPNet); belongsTo(p, subnet) {
			return netip.PrefixFrom(p.Addr(), subnet.Bits()), nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("%s has no address in %s", taskLink, subnet)
}
