package isolation

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// exposedSet has the tasks with a wide subnet and a published port.
func exposedSet() *nftables.Set {
	return &nftables.Set{Table: ipTable, Name: "exposed", KeyType: nftables.TypeIPAddr}
}

// exposedTasks returns the elements of exposedSet, sorted.
func (g *Guard) exposedTasks(all []host.Service, network host.NetworkConfig) (tasks []netip.Addr) {
	wide, exists := network.WideSubnet()
	if !exists || g.SubnetOf == nil {
		return nil
	}
	isPublished := func(p v1.ServicePort) bool { return p.Publish != "" }
	for _, s := range all {
		if len(s.NodePorts) == 0 && !slices.ContainsFunc(s.Ports, isPublished) {
			continue
		}
		for _, a := range addressesOf(s) {
			isWide := s.SourceNAT != nil && s.SourceNAT.Incoming
			if network.Subnet.Contains(a) { // a task keeps its prefix when its service changes
				isWide = g.SubnetOf(a) == wide
			}
			if isWide && network.Tasks.Contains(a) {
				tasks = append(tasks, a)
			}
		}
	}
	slices.SortFunc(tasks, netip.Addr.Compare)
	return slices.Compact(tasks)
}

// translateForwarded keeps the clients of published ports out of a wide subnet, which its server may trust.
// Another node forwards them from its address in the mesh.
func (w policy) translateForwarded(c *nftables.Conn) error {
	if err := c.AddSet(exposedSet(), nil); err != nil {
		return err
	}
	chain := c.AddChain(&nftables.Chain{
		Name: "forwarded", Table: ipTable, Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting,
		Priority: nftables.ChainPriorityRef(*nftables.ChainPriorityNATSource - 7),
	})
	var (
		toExposed    = inSet(nft.Destination, exposedSet())
		toThisNode   = nft.InNetwork(nft.Destination, w.subnet, expr.CmpOpEq)
		fromMesh     = nft.InNetwork(nft.Source, w.nodes(), expr.CmpOpEq)
		fromServices = nft.InNetwork(nft.Source, w.services, expr.CmpOpEq)
		fromThisNode = []expr.Any{
			&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagSADDR: true},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: native(unix.RTN_LOCAL)},
		}
	)
	addRules(c, chain,
		// The node's own programs get the address of its bridge, since servers trust the headers of the ingress by it.
		slices.Concat(toExposed, fromMesh, fromThisNode, nft.SetSource(w.subnet.Addr().Next())),
		slices.Concat(toExposed, toThisNode, fromMesh, nft.SetSource(host.ForwardedSource())),
		// The LAN may use the addresses of virtual IPs.
		slices.Concat(toExposed, toThisNode, fromServices, nft.SetSource(host.ForwardedSource())),
	)
	return nil
}
