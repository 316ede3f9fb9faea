package lan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// Cluster is how a task is connected to the cluster. That has to keep working beside a LAN, and stay closed to it.
type Cluster struct {
	Link     string
	Address  netip.Prefix
	Gateway  netip.Addr
	Networks []netip.Prefix
}

const (
	// replyTable is the routing table, and the priority of its rule, for what a task sends from its cluster address.
	replyTable = 7073
	// clusterMetric puts the default route through the node behind those of LANs.
	clusterMetric = 100
)

var table = &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "warren-lan"}

func (c Cluster) checkOverlap(all []config) error {
	for _, l := range all {
		for _, network := range c.Networks {
			if network.Contains(l.address.Addr()) || network.Contains(l.gateway) {
				return fmt.Errorf("its LAN %s overlaps with the cluster's %s; "+
					`see "Change the ranges" in warrenctl help networking`, l.address.Masked(), network)
			}
		}
	}
	return nil
}

// route keeps the traffic of the cluster on its link, whatever routes LANs bring. That includes replies to clients of
// published ports, which the node has to translate.
func (c Cluster) route(namespace string) error {
	inside, err := netif.NamespaceHandle(namespace)
	if err != nil {
		return err
	}
	defer inside.Close()
	link, err := inside.LinkByName(c.Link)
	if err != nil {
		return err
	}
	existing, err := netif.List(func() ([]netlink.Route, error) { return inside.RouteList(link, netlink.FAMILY_V4) })
	if err != nil {
		return err
	}
	viaNode := netlink.Route{LinkIndex: link.Attrs().Index, Gw: c.Gateway.AsSlice()}
	for _, r := range existing {
		if netif.Prefix(r.Dst) == c.Address.Masked() {
			viaNode.MTU = r.MTU
		}
	}
	add := func(r netlink.Route, to netip.Prefix) {
		r.Dst = netif.IPNet(to)
		err = errors.Join(err, ignoreExisting(inside.RouteAdd(&r)))
	}
	for _, network := range c.Networks {
		add(viaNode, network)
		add(netlink.Route{Table: replyTable, Type: unix.RTN_THROW}, network) // only the main table follows the MTU
	}
	replies, fallback := viaNode, viaNode
	replies.Table, fallback.Priority = replyTable, clusterMetric
	add(replies, everywhere)
	for _, r := range existing {
		if isDefault := netif.Prefix(r.Dst).Bits() <= 0; isDefault && r.Priority == 0 {
			add(fallback, everywhere)
			err = errors.Join(err, inside.RouteDel(&r))
		}
	}
	rule := netlink.NewRule()
	rule.Src, rule.Table, rule.Priority = netif.IPNet(netip.PrefixFrom(c.Address.Addr(), 32)), replyTable, replyTable
	if err := errors.Join(err, ignoreExisting(inside.RuleAdd(rule))); err != nil {
		return fmt.Errorf("set routes to the cluster: %w", err)
	}
	return nil
}

func ignoreExisting(err error) error {
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	return err
}

// protect sets the packet rules inside a namespace. Like that of every task, it has forwarding on.
func (c Cluster) protect(namespace string) error {
	kernel := &nftables.Conn{}
	kernel.AddTable(table)
	chain := func(name string, kind nftables.ChainType, hook *nftables.ChainHook) (addRule func(...[]expr.Any)) {
		added := kernel.AddChain(&nftables.Chain{
			Name: name, Table: table, Type: kind, Hooknum: hook, Priority: nftables.ChainPriorityFilter,
		})
		kernel.FlushChain(added)
		return func(parts ...[]expr.Any) {
			kernel.AddRule(&nftables.Rule{Table: table, Chain: added, Exprs: slices.Concat(parts...)})
		}
	}
	fromLAN := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFGROUP, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, linkGroup)},
	}
	drop := []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}

	arriving := chain("arriving", nftables.ChainTypeFilter, nftables.ChainHookPrerouting)
	fromOutside := nft.Interface(expr.MetaKeyIIFNAME, c.Link, expr.CmpOpEq)
	for _, network := range c.Networks {
		arriving(fromLAN, nft.InNetwork(nft.Source, network, expr.CmpOpEq), drop)
		arriving(fromLAN, nft.InNetwork(nft.Destination, network, expr.CmpOpEq), drop)
		fromOutside = append(fromOutside, nft.InNetwork(nft.Source, network, expr.CmpOpNeq)...)
	}
	forwarded := chain("forwarded", nftables.ChainTypeFilter, nftables.ChainHookForward)
	forwarded(fromLAN, nft.Interface(expr.MetaKeyOIFNAME, c.Link, expr.CmpOpEq), drop)

	// A UDP server answers from the address of the route to its client, and that would be the LAN's.
	published := chain("published", nftables.ChainTypeNAT, nftables.ChainHookInput)
	published(fromOutside, nft.Protocol(unix.IPPROTO_UDP), []expr.Any{
		&expr.Immediate{Register: 1, Data: c.Gateway.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1},
	})
	if err := netif.InNamespace(namespace, kernel.Flush); err != nil {
		return fmt.Errorf("close the cluster to the LAN: %w", err)
	}
	return nil
}

func hasTable(namespace string, table *nftables.Table) bool {
	err := netif.InNamespace(namespace, func() error {
		_, err := (&nftables.Conn{}).ListTableOfFamily(table.Name, table.Family)
		return err
	})
	return err == nil
}
