package fencerules

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables/nft"
	"warren.io/warren/runtime/policy/fence"
)

// Every packet that a fence concerns goes to checkChain, which leads to the chain of its task.
const checkChain, refuseChain = "check", "refuse"

func (n Network) families() []family {
	if n.IPv6.IsValid() {
		return []family{ipv4, ipv6}
	}
	return []family{ipv4}
}

// sourceOf returns the address that a task has in a family.
func (n Network) sourceOf(at netip.Addr, f family) []byte {
	if f.number == ipv4.number {
		return at.AsSlice()
	}
	return append(n.IPv6.Addr().AsSlice()[:12], at.AsSlice()...)
}

func linksSet() *nftables.Set {
	s := newSet(bridgeTable, "links", nftables.TypeIFName)
	s.KeyByteOrder = binaryutil.NativeEndian // or nft lists the names as empty
	return s
}

func sourcesSet(f family) *nftables.Set {
	return newSet(bridgeTable, "sources-"+f.name, nftables.TypeIFName, f.address)
}

func chainsMap(f family) *nftables.Set {
	s := newSet(ipTable, "tasks-"+f.name, f.address)
	s.IsMap, s.DataType = true, nftables.TypeVerdict
	return s
}

// addShared adds all that does not depend on tasks.
func (n Network) addShared(c *nftables.Conn) error {
	c.AddTable(ipTable)
	c.AddTable(bridgeTable)
	sets := []*nftables.Set{linksSet()}
	for _, f := range n.families() {
		sets = append(sets, sourcesSet(f), chainsMap(f))
	}
	if err := addSets(c, sets); err != nil {
		return err
	}
	check := c.AddChain(&nftables.Chain{Table: ipTable, Name: checkChain})
	for _, f := range n.families() {
		dispatch := &expr.Lookup{SourceRegister: first, IsDestRegSet: true, SetName: chainsMap(f).Name}
		addRules(c, check, join(f.matches(), rule{f.load(f.source, first), dispatch}))
	}
	// Where packets on bridges also pass iptables, a reset would not be translated back.
	addRules(c, c.AddChain(&nftables.Chain{Table: ipTable, Name: refuseChain}),
		join(nft.Protocol(unix.IPPROTO_TCP), isRedirected(false), rule{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}),
		rule{&expr.Reject{Type: unix.NFT_REJECT_ICMPX_UNREACH, Code: unix.NFT_REJECT_ICMPX_PORT_UNREACH}})

	hook := func(table *nftables.Table, name string, at *nftables.ChainHook, priority nftables.ChainPriority, rules []rule) {
		chain := &nftables.Chain{Table: table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: at, Priority: &priority}
		addRules(c, c.AddChain(chain), rules...)
	}
	const beforeInternal, beforeNAT, beforeOwner = -310, -120, -10
	hook(bridgeTable, "sources", nftables.ChainHookPrerouting, beforeInternal, n.sourceRules())
	hook(ipTable, "arriving", nftables.ChainHookPrerouting, beforeNAT, n.arrivingRules())
	hook(ipTable, "local", nftables.ChainHookInput, beforeOwner, n.localRules())
	hook(ipTable, "leaving", nftables.ChainHookForward, beforeOwner, n.leavingRules())
	return nil
}

// sourceRules let a fenced task send only ARP and IP, and only with its own addresses.
func (n Network) sourceRules() []rule {
	const arpSender, afterName = 14, first + unix.IFNAMSIZ/4
	link := &expr.Meta{Key: expr.MetaKeyIIFNAME, Register: first}
	rules := []rule{join(rule{link, &expr.Lookup{SourceRegister: first, SetName: linksSet().Name, Invert: true}}, accept)}
	for _, f := range n.families() {
		rules = append(rules, join(nft.EtherType(f.etherType), rule{link, f.load(f.source, afterName), inSet(sourcesSet(f))}, accept))
	}
	rules = append(rules, join(nft.EtherType(unix.ETH_P_ARP), rule{link, ipv4.load(arpSender, afterName), inSet(sourcesSet(ipv4))}, accept))
	if n.IPv6.IsValid() { // these may come from a link-local address, which is never routed
		linkLocal := equals(&expr.Payload{DestRegister: first, Base: expr.PayloadBaseNetworkHeader, Offset: ipv6.source, Len: 2}, 0xfe, 0x80)
		for _, discovery := range neighbourDiscovery() {
			rules = append(rules, join(nft.EtherType(unix.ETH_P_IPV6), linkLocal, discovery, accept))
		}
	}
	return append(rules, drop)
}

func neighbourDiscovery() (matches []rule) {
	const solicitation, advertisement = 135, 136
	for _, kind := range []byte{solicitation, advertisement} {
		icmpType := &expr.Payload{DestRegister: first, Base: expr.PayloadBaseTransportHeader, Len: 1}
		matches = append(matches, join(nft.Protocol(unix.IPPROTO_ICMPV6), equals(icmpType, kind)))
	}
	return matches
}

// openedByTasks passes all packets but those that tasks send on connections of their own.
func (n Network) openedByTasks() []rule {
	const reply = 1
	return []rule{
		join(nft.Interface(expr.MetaKeyIIFNAME, n.Bridge, expr.CmpOpNeq), accept),
		join(equals(&expr.Ct{Key: expr.CtKeyDIRECTION, Register: first}, reply), accept),
	}
}

// toNodes matches the addresses that nodes have in the task network, like fence.PlaceOf.
func (n Network) toNodes() []rule {
	if !n.Tasks.IsValid() {
		return []rule{to(netip.PrefixFrom(n.gateway(), 32))}
	}
	lastByte := &expr.Payload{DestRegister: first, Base: expr.PayloadBaseNetworkHeader, Offset: nft.Destination + 3, Len: 1}
	return []rule{
		join(to(n.Tasks), equals(lastByte, 1)),
		join(to(netip.PrefixFrom(n.Tasks.Addr(), n.Subnet.Bits())), compareDestination(n.Subnet, expr.CmpOpNeq)),
	}
}

// toInner matches the destinations that usually are tasks. Only routing shows whether a packet really stays among them.
func (n Network) toInner() (matches []rule) {
	all := slices.Concat([]netip.Prefix{cmp.Or(n.Tasks, n.Subnet), n.Services}, nft.MulticastDestinations,
		[]netip.Prefix{netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("ff00::/8")})
	for _, p := range all {
		if p.IsValid() {
			matches = append(matches, to(p))
		}
	}
	return matches
}

func (n Network) gateway() netip.Addr { return n.Subnet.Masked().Addr().Next() }

func each(matches []rule, verdict rule) (rules []rule) {
	for _, m := range matches {
		rules = append(rules, join(m, verdict))
	}
	return rules
}

// arrivingRules check the destination that the task has written, before NAT turns a published port into a task.
func (n Network) arrivingRules() []rule {
	var toDNS []rule
	for _, protocol := range []v1.Protocol{v1.UDP, v1.TCP} {
		toDNS = append(toDNS, join(to(netip.PrefixFrom(n.gateway(), 32)), ipv4.toPorts(fence.Ports{Protocol: protocol, First: dnsPort, Last: dnsPort})))
	}
	return slices.Concat(n.openedByTasks(), each(toDNS, accept), each(n.toNodes(), goTo(checkChain)), each(n.toInner(), accept),
		[]rule{goTo(checkChain)})
}

func isRedirected(is bool) rule {
	const destinationNAT = 1 << 5 // IPS_DST_NAT
	return nft.Flag(&expr.Ct{Key: expr.CtKeySTATUS, Register: 1}, destinationNAT, is)
}

// localRules check what arrivingRules have taken for a task, but the machine receives: broadcasts, and packets to an
// address of its own in the cluster's networks. A virtual IP may lead to a task in the host's network.
func (n Network) localRules() []rule {
	passed := slices.Concat([]rule{isRedirected(true), nft.Protocol(unix.IPPROTO_IGMP)}, neighbourDiscovery(), n.toNodes())
	return slices.Concat(n.openedByTasks(), each(passed, accept), each(n.toInner(), goTo(checkChain)))
}

// leavingRules check what leaves the cluster for another destination than arrivingRules have checked: the target of a
// port forward, or a machine that has an address of the cluster's networks.
func (n Network) leavingRules() []rule {
	stays := []rule{nft.Interface(expr.MetaKeyOIFNAME, n.Bridge, expr.CmpOpEq)}
	for _, prefix := range netif.TunnelPrefixes {
		stays = append(stays, equals(&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: first}, []byte(prefix)...))
	}
	return slices.Concat(n.openedByTasks(), each(stays, accept), each(append(n.toInner(), isRedirected(true)), goTo(checkChain)))
}
