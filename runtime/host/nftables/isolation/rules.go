package isolation

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/nftables/nft"
)

// Registers of four bytes each; a key with several fields uses several.
const reg0, reg1 = unix.NFT_REG32_00, unix.NFT_REG32_01

// redirect makes packets of these tasks, which the bridge would pass from port to port, go to the machine itself.
func (w policy) redirect(c *nftables.Conn, table *nftables.Table) error {
	members := membersSet(table)
	if err := addSet(c, members, keysOf(w.members())); err != nil {
		return err
	}
	chain := c.AddChain(&nftables.Chain{Name: "turn", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(0)})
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

// forward filters packets where they are forwarded, and connections to a virtual IP before they are redirected to a task: a refusal on behalf of the
// task gets lost where packets on bridges also pass iptables. Nodes reach all tasks and all tasks reach nodes, since redirected connections have the
// address of a node.
func (w policy) forward(c *nftables.Conn, table *nftables.Table) error {
	places, together, apart := placesSet(table), togetherSet(table), apartSet(table)
	if err := errors.Join(addSet(c, places, w.places()), addSet(c, together, w.pairs()), addSet(c, apart, keysOf(w.restricted))); err != nil {
		return err
	}
	chain := c.AddChain(&nftables.Chain{Name: "decide", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter})
	early := c.AddChain(&nftables.Chain{Name: "early", Table: table, Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(*nftables.ChainPriorityNATDest - 10)})
	refuse := c.AddChain(&nftables.Chain{Name: "refuse", Table: table})
	c.AddRule(&nftables.Rule{Table: table, Chain: early, Exprs: append(nft.InNetwork(nft.Destination, w.services, expr.CmpOpNeq), pass)})
	for _, rule := range append(w.exempt(nft.Source), w.rules(places, together, apart)...) {
		c.AddRule(&nftables.Rule{Table: table, Chain: early, Exprs: rule})
	}
	for _, rule := range slices.Concat(w.exempt(nft.Source), w.exempt(nft.Destination), w.rules(places, together, apart)) {
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
	}
	for _, rule := range nft.Refuse() {
		c.AddRule(&nftables.Rule{Table: table, Chain: refuse, Exprs: rule})
	}
	return nil
}

var pass = &expr.Verdict{Kind: expr.VerdictReturn}

// exempt accepts packets with an address that is not a task's: that of another machine, a node or a bridge.
func (w policy) exempt(offset uint32) [][]expr.Any {
	nodes := netip.PrefixFrom(w.network.Addr(), 24)
	return [][]expr.Any{
		append(nft.InNetwork(offset, w.network, expr.CmpOpNeq), pass), append(nft.InNetwork(offset, nodes, expr.CmpOpEq), pass),
		{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset + 3, Len: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{1}}, pass},
	}
}

func (w policy) rules(places, together, apart *nftables.Set) (out [][]expr.Any) {
	refuse := &expr.Verdict{Kind: expr.VerdictGoto, Chain: "refuse"}
	out = append(out, []expr.Any{
		nft.Address(nft.Source, reg0), &expr.Lookup{SourceRegister: reg0, DestRegister: reg0, IsDestRegSet: true, SetName: places.Name, SetID: places.ID},
		nft.Address(nft.Destination, reg1), &expr.Lookup{SourceRegister: reg1, DestRegister: reg1, IsDestRegSet: true, SetName: places.Name, SetID: places.ID},
		&expr.Lookup{SourceRegister: reg0, SetName: together.Name, SetID: together.ID}, pass})
	for _, offset := range []uint32{nft.Source, nft.Destination} {
		out = append(out, []expr.Any{nft.Address(offset, 1), &expr.Lookup{SourceRegister: 1, SetName: apart.Name, SetID: apart.ID}, refuse})
	}
	return out
}
