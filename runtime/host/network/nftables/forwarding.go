package nftables

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// Forwarding limits what the machine forwards for other machines. No accept in another table overrides it.
type Forwarding struct {
	Bridge       string
	Subnet       netip.Prefix // of the tasks
	Tunnels      []string     // name prefixes
	OnlyForTasks []string     // the links that would forward nothing without Warren
	DirectAccess bool         // other machines may connect to the addresses of tasks
}

// Apply sets the rules.
func (f Forwarding) Apply() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	chain := f.chain()
	if chain.isInstalled(c) {
		return nil
	}
	c.AddTable(chain.Table)
	chain.replace(c)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("limit forwarding: %w", err)
	}
	return nil
}

func (f Forwarding) chain() ruleChain {
	var (
		pass      = verdict(expr.VerdictAccept, "")
		drop      = verdict(expr.VerdictDrop, "")
		toOutside = nft.OtherLink(expr.MetaKeyOIFNAME, f.Bridge, f.Tunnels)
		isRelated = nft.Flag(ct(expr.CtKeySTATE), expr.CtStateBitRELATED, true)
		isReply   = []expr.Any{ct(expr.CtKeyDIRECTION), &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{1}}}
	)
	chain := newChain("forwarding")
	chain.hook(nftables.ChainTypeFilter, nftables.ChainHookForward, *nftables.ChainPriorityFilter-10)
	fromBridge := nft.Interface(expr.MetaKeyIIFNAME, f.Bridge, expr.CmpOpEq)
	if !f.DirectAccess {
		// NAT skips a packet that fits no connection, such as a late FIN. It would leave with the task's address.
		isInvalid := nft.Flag(ct(expr.CtKeySTATE), expr.CtStateBitINVALID, true)
		chain.add(isInvalid, fromBridge, nft.InNetwork(nft.Source, f.Subnet, expr.CmpOpEq), toOutside, drop)
	}
	chain.add(fromBridge, pass)
	for _, tunnel := range namePrefixes(f.Tunnels) {
		chain.add(onLink(expr.MetaKeyIIFNAME, tunnel, expr.CmpOpEq), pass)
	}
	for _, link := range f.OnlyForTasks {
		// br_netfilter shows this chain what a bridge of the machine merely switches.
		changesLink := nft.Interface(expr.MetaKeyOIFNAME, link, expr.CmpOpNeq)
		chain.add(nft.Interface(expr.MetaKeyIIFNAME, link, expr.CmpOpEq), toOutside, changesLink, drop)
	}
	if f.DirectAccess {
		return chain
	}
	chain.add(redirected(true), pass)
	// The state "established" would also admit a connection that began while these rules were gone.
	chain.add(isReply, pass)
	chain.add(isRelated, pass)
	chain.add(toOutside, pass)
	chain.add(drop)
	return chain
}

// newChain returns an empty chain of our table.
func newChain(name string) ruleChain {
	table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}
	return ruleChain{Chain: &nftables.Chain{Name: name, Table: table}}
}
