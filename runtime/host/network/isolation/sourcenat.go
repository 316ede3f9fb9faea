package isolation

import (
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/conntrack"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

var _ host.SourceNAT = (*Guard)(nil)

// sourceNAT makes the connections of a task come from the virtual IP to which its name resolves. The receiver's node
// translates them last, so that the tunnels and the rules for networks see the addresses of tasks.
type sourceNAT struct {
	senders   virtualIPs
	receivers []netip.Addr // on this node, sorted
}

// virtualIPs are those of tasks, by their addresses.
type virtualIPs map[netip.Addr]netip.Addr

func sendersMap() *nftables.Set {
	return &nftables.Set{
		Table: ipTable, Name: "senders", IsMap: true, KeyType: nftables.TypeIPAddr, DataType: nftables.TypeIPAddr,
	}
}

func receiversSet() *nftables.Set {
	return &nftables.Set{Table: ipTable, Name: "receivers", KeyType: nftables.TypeIPAddr}
}

// SetLocalServices implements host.SourceNAT.
func (g *Guard) SetLocalServices(services map[netip.Addr]string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ownersChanged = g.ownersChanged || !maps.Equal(g.owners, services)
	g.owners = services
}

// sourceNATFor returns the translation for services. What this node knows of its own tasks goes first.
func (g *Guard) sourceNATFor(all []host.Service) sourceNAT {
	owners := map[netip.Addr]string{}
	for _, s := range all {
		if s.SourceNAT != nil && (s.SourceNAT.Outgoing || s.SourceNAT.Incoming) {
			for _, a := range addressesOf(s) {
				owners[a] = s.Name
			}
		}
	}
	maps.Copy(owners, g.owners)
	out := sourceNAT{senders: virtualIPs{}}
	for a, name := range owners {
		s := g.services[name]
		vip, _ := netip.ParseAddr(s.AllPortsAddress)
		if s.SourceNAT == nil || !vip.Is4() || a == vip {
			continue
		}
		if s.SourceNAT.Outgoing {
			out.senders[a] = vip
		}
		// Servers trust their own subnet, and VPN clients send all else into their tunnel.
		if s.SourceNAT.Incoming && g.SubnetOf != nil && g.SubnetOf(a).Contains(vip) {
			out.receivers = append(out.receivers, a)
		}
	}
	slices.SortFunc(out.receivers, netip.Addr.Compare)
	return out
}

// translateSources adds the rules. They come before those with which the load balancer masquerades.
func translateSources(c *nftables.Conn) error {
	if err := errors.Join(c.AddSet(sendersMap(), nil), c.AddSet(receiversSet(), nil)); err != nil {
		return err
	}
	chain := c.AddChain(&nftables.Chain{
		Name: "sources", Table: ipTable, Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting,
		Priority: nftables.ChainPriorityRef(*nftables.ChainPriorityNATSource - 5),
	})
	addRules(c, chain,
		append(nft.IsOutside(), pass),
		append(isToMachine(true), pass), // through a published port
		append(inSet(nft.Destination, receiversSet()),
			nft.Address(nft.Source, 1),
			&expr.Lookup{SourceRegister: 1, DestRegister: 1, IsDestRegSet: true, SetName: sendersMap().Name},
			&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1}),
	)
	return nil
}

func (n sourceNAT) queueChanges(c *nftables.Conn, old sourceNAT) error {
	var added []nftables.SetElement
	for a, vip := range n.senders.notIn(old.senders) {
		added = append(added, nftables.SetElement{Key: a.AsSlice(), Val: vip.AsSlice()})
	}
	removed := slices.Collect(maps.Keys(old.senders.notIn(n.senders)))
	return errors.Join(
		nft.Change(c.SetDeleteElements, sendersMap(), keysOf(removed)),
		nft.Change(c.SetAddElements, sendersMap(), added),
		nft.Change(c.SetDeleteElements, receiversSet(), keysOf(without(old.receivers, n.receivers))),
		nft.Change(c.SetAddElements, receiversSet(), keysOf(without(n.receivers, old.receivers))),
	)
}

func (v virtualIPs) notIn(other virtualIPs) virtualIPs {
	out := maps.Clone(v)
	maps.DeleteFunc(out, func(a, vip netip.Addr) bool { return other[a] == vip })
	return out
}

// forgetFlows ends the UDP flows of senders that are gone. What a peer keeps sending to the virtual IP would count as
// replies, and never reach their successors.
func (n sourceNAT) forgetFlows(old sourceNAT) {
	if gone := old.senders.notIn(n.senders); len(gone) > 0 && len(n.receivers) > 0 {
		// Where the kernel refuses this, the load balancer logs it.
		go func() { _ = conntrack.Forget(gone.isSourceOf) }()
	}
}

// isSourceOf reports whether a UDP flow has got one of the virtual IPs as its source.
func (v virtualIPs) isSourceOf(c conntrack.Flow) bool {
	return c.Original.Protocol == unix.IPPROTO_UDP && v[c.Original.From.Addr()] == c.Reply.To.Addr()
}
