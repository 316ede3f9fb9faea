package isolation

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// InternalTable is a table of the family bridge. It exists once an internal task has started on the machine.
const InternalTable = "warren-internal"

// InternalGroup is the group of the links of internal tasks. The rules look at the link, since a task can choose its source address.
const InternalGroup = 0x57494e54

func internalTable() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyBridge, Name: InternalTable}
}

// ConfineInternal drops what links of InternalGroup send, except for ARP and for IPv4 packets to some networks.
// Their multicast reaches only other tasks, since a program of the machine might pass it on.
func ConfineInternal(allowed ...netip.Prefix) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	table := internalTable()
	chain := &nftables.Chain{Name: "confine", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(-300)}
	rules := [][]expr.Any{
		{&expr.Meta{Key: expr.MetaKeyIIFGROUP, Register: 1}, &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: native(InternalGroup)}, pass},
		append(nft.EtherType(unix.ETH_P_ARP), pass),
		nft.FromInternal.Set(),
	}
	for _, network := range slices.Concat(allowed, nft.MulticastDestinations) {
		toNetwork := nft.InNetwork(nft.Destination, network, expr.CmpOpEq)
		rules = append(rules, slices.Concat(nft.EtherType(unix.ETH_P_IP), toNetwork, []expr.Any{pass}))
	}
	rules = append(rules, []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}})
	comment := userdata.AppendString(nil, userdata.TypeComment, fmt.Sprint("only to ", allowed))
	isOther := func(r *nftables.Rule) bool { return !slices.Equal(r.UserData, comment) }
	if there, err := c.GetRules(table, chain); err == nil && len(there) == len(rules) && !slices.ContainsFunc(there, isOther) {
		return nil
	}
	c.AddTable(table)
	c.AddChain(chain)
	c.FlushChain(chain)
	for _, rule := range rules {
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule, UserData: comment})
	}
	keepMulticastFromMachine(c)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("confine internal tasks: %w", err)
	}
	return nil
}

func keepMulticastFromMachine(c *nftables.Conn) {
	chain := c.AddChain(&nftables.Chain{
		Name: "machine", Table: internalTable(), Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	})
	c.FlushChain(chain)
	isInternal := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFGROUP, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: native(InternalGroup)},
	}
	drop := []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	for _, to := range nft.MulticastDestinations {
		toGroup := nft.InNetwork(nft.Destination, to, expr.CmpOpEq)
		addRules(c, chain, slices.Concat(isInternal, nft.EtherType(unix.ETH_P_IP), toGroup, drop))
	}
}

func removeInternal() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	c.DelTable(internalTable())
	if err := c.Flush(); err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("delete table %s: %w", InternalTable, err)
	}
	return nil
}
