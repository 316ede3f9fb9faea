package isolation

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

var (
	ipTable     = &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}
	bridgeTable = &nftables.Table{Family: nftables.TableFamilyBridge, Name: TableName}
)

// membersSet has all addresses that are in a group, groupsMap leads from each to the chain of its group, and apartSet has those that are not on
// the default network.
func membersSet() *nftables.Set {
	return &nftables.Set{Table: bridgeTable, Name: "members", KeyType: nftables.TypeIPAddr}
}

func groupsMap() *nftables.Set {
	return &nftables.Set{Table: ipTable, Name: "groups", IsMap: true, KeyType: nftables.TypeIPAddr, DataType: nftables.TypeVerdict}
}

func apartSet() *nftables.Set {
	return &nftables.Set{Table: ipTable, Name: "apart", KeyType: nftables.TypeIPAddr}
}

// networkSet has the addresses on a network.
func networkSet(network string) *nftables.Set {
	return &nftables.Set{Table: ipTable, Name: "on-" + network, KeyType: nftables.TypeIPAddr}
}

// inSet matches if a set has an address of the packet.
func inSet(offset uint32, set *nftables.Set) []expr.Any {
	return []expr.Any{nft.Address(offset, 1), &expr.Lookup{SourceRegister: 1, SetName: set.Name}}
}

// addGroup adds the chain for packets from a group, which accepts those to its networks.
func addGroup(c *nftables.Conn, name string, networks []string) {
	chain := c.AddChain(&nftables.Chain{Name: name, Table: ipTable})
	for _, n := range networks {
		c.AddRule(&nftables.Rule{Table: ipTable, Chain: chain, Exprs: append(inSet(nft.Destination, networkSet(n)), &expr.Verdict{Kind: expr.VerdictAccept})})
	}
}

// redirect makes packets of these tasks, which the bridge would pass from port to port, go to the machine itself.
func (w policy) redirect(c *nftables.Conn) error {
	table, members := c.AddTable(bridgeTable), membersSet()
	if err := c.AddSet(members, nil); err != nil {
		return err
	}
	chain := c.AddChain(&nftables.Chain{Name: "turn", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(0)})
	if w.links != nil {
		addRules(c, chain, append(isMulticast(true), pass)) // see filterMulticast
	}
	for _, offset := range []uint32{nft.Source, nft.Destination} {
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{0x08, 0x00}}, // IPv4
			nft.Address(offset, 1),
			&expr.Lookup{SourceRegister: 1, SetName: members.Name, SetID: members.ID},
			&expr.Immediate{Register: 1, Data: []byte(w.mac)},
			&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: 0, Len: 6},
			&expr.Immediate{Register: 1, Data: []byte{unix.PACKET_HOST}},
			&expr.Meta{Key: expr.MetaKeyPKTTYPE, SourceRegister: true, Register: 1},
		}})
	}
	return nil
}

// dropIPv6 closes the way around the networks that link-local addresses would be. The kernel gives one to every task.
func dropIPv6(c *nftables.Conn) {
	chain := c.AddChain(&nftables.Chain{
		Name: "switching", Table: bridgeTable, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityRef(-10),
	})
	addRules(c, chain, nft.DropIPv6BetweenTasks())
}

// forward filters packets where they are forwarded, and connections to a virtual IP before they are redirected to a task: a refusal on behalf of the
// task gets lost where packets on bridges also pass iptables. Nodes reach all tasks and all tasks reach nodes, since redirected connections have the
// address of a node.
func (w policy) forward(c *nftables.Conn) error {
	table := c.AddTable(ipTable)
	if err := errors.Join(c.AddSet(groupsMap(), nil), c.AddSet(apartSet(), nil)); err != nil {
		return err
	}
	chain := c.AddChain(&nftables.Chain{Name: "decide", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter})
	early := c.AddChain(&nftables.Chain{Name: "early", Table: table, Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(*nftables.ChainPriorityNATDest - 10)})
	refuse := c.AddChain(&nftables.Chain{Name: "refuse", Table: table})
	for _, base := range []*nftables.Chain{early, chain} { // another machine is no task, whatever its address
		c.AddRule(&nftables.Rule{Table: table, Chain: base, Exprs: append(nft.IsOutside(), pass)})
	}
	refusal := &expr.Verdict{Kind: expr.VerdictGoto, Chain: refuse.Name}
	addRules(c, early, w.exempt(nft.Source)...)
	addRules(c, early, w.markToMachine(), append(nft.InNetwork(nft.Destination, w.services, expr.CmpOpNeq), pass))
	addRules(c, early, decisions(refusal)...)
	addRules(c, chain, slices.Concat(w.exempt(nft.Source), w.exempt(nft.Destination))...)
	addRules(c, chain, append(isToMachine(true), pass))
	addRules(c, chain, decisions(refusal)...)
	addRules(c, refuse, passBroadcasts(), append(nft.IsBroadcastTo(w.services), pass))
	addRules(c, refuse, nft.Refuse()...)
	w.masqueradePublished(c)
	return nil
}

func addRules(c *nftables.Conn, chain *nftables.Chain, rules ...[]expr.Any) {
	for _, rule := range rules {
		c.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: rule})
	}
}

// toMachineMark is a bit in the mark of a connection from a task to its machine. If such a connection is forwarded, it
// is to a published port, which is open to all networks.
const toMachineMark uint32 = 1 << 29

func isToMachine(is bool) []expr.Any {
	return nft.Flag(&expr.Ct{Key: expr.CtKeyMARK, Register: 1}, toMachineMark, is)
}

// markToMachine sets toMachineMark. It leaves out the node's address in the mesh, which internal tasks can reach.
func (w policy) markToMachine() []expr.Any {
	return append(nft.InNetwork(nft.Destination, w.nodes(), expr.CmpOpNeq),
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: native(unix.RTN_LOCAL)},
		&expr.Ct{Key: expr.CtKeyMARK, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: native(^toMachineMark), Xor: native(toMachineMark)},
		&expr.Ct{Key: expr.CtKeyMARK, Register: 1, SourceRegister: true},
	)
}

// masqueradePublished gives the node's address to a task that reaches another network through a published port. The
// node of the backend does not see the mark, and would refuse the task's own address.
func (w policy) masqueradePublished(c *nftables.Conn) {
	chain := c.AddChain(&nftables.Chain{
		Name: "published", Table: ipTable, Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting,
		Priority: nftables.ChainPriorityRef(*nftables.ChainPriorityNATSource - 10),
	})
	addRules(c, chain, append(isToMachine(false), pass))
	addRules(c, chain, w.exempt(nft.Destination)...)
	addRules(c, chain, decisions(&expr.Masq{})...)
}

// nodes returns the addresses of the nodes in the mesh.
func (w policy) nodes() netip.Prefix { return netip.PrefixFrom(w.network.Addr(), 24) }

var pass = &expr.Verdict{Kind: expr.VerdictReturn}

// exempt accepts packets with an address that is not a task's: that of another machine, a node or a bridge.
func (w policy) exempt(offset uint32) [][]expr.Any {
	nodes := w.nodes()
	return [][]expr.Any{
		append(nft.InNetwork(offset, w.network, expr.CmpOpNeq), pass), append(nft.InNetwork(offset, nodes, expr.CmpOpEq), pass),
		{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset + 3, Len: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{1}}, pass},
	}
}

// decisions returns the rules for packets between tasks. Those that the chain of their group does not accept may only pass within the default network.
// The action applies to all others.
func decisions(action expr.Any) [][]expr.Any {
	return [][]expr.Any{
		{nft.Address(nft.Source, 1), &expr.Lookup{SourceRegister: 1, DestRegister: unix.NFT_REG_VERDICT, IsDestRegSet: true, SetName: groupsMap().Name}},
		append(inSet(nft.Source, apartSet()), action), append(inSet(nft.Destination, apartSet()), action),
	}
}
