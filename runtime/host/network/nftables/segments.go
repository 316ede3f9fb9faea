package nftables

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// Segments fits the TCP connections of tasks to the routes of the machine, so that they need no ICMP from or to others.
type Segments struct {
	Tasks  netip.Prefix
	Limits []SegmentLimit
}

// SegmentLimit is a route with advmss, which no expression of nftables can read.
type SegmentLimit struct {
	To   netip.Prefix
	Link string // "" for a route with several
	MSS  int
}

// Apply sets the rules, which lower the segment size that either end of a connection announces.
func (s Segments) Apply() error {
	table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}
	fromTask := nft.InNetwork(nft.Source, s.Tasks, expr.CmpOpEq)
	toTask := nft.InNetwork(nft.Destination, s.Tasks, expr.CmpOpEq)

	opening := ruleChain{Chain: &nftables.Chain{Name: "segments-opening", Table: table}}
	opening.add(fromTask, clampToRoute())
	opening.add(toTask, clampToRoute())
	for _, limit := range s.Limits {
		match := fromTask
		if limit.Link != "" {
			match = slices.Concat(match, nft.Interface(expr.MetaKeyOIFNAME, limit.Link, expr.CmpOpEq))
		}
		if limit.To.Bits() > 0 {
			match = slices.Concat(match, nft.InNetwork(nft.Destination, limit.To, expr.CmpOpEq))
		}
		opening.add(match, clampTo(limit.MSS))
	}

	all := ruleChain{Chain: &nftables.Chain{Name: "segments", Table: table}}
	all.hook(nftables.ChainTypeFilter, nftables.ChainHookForward, *nftables.ChainPriorityMangle)
	all.add(withSYN(), verdict(expr.VerdictJump, opening.Name))
	return install(opening, all)
}

// LimitSegments makes TCP use packets that every IPv6 route carries. That costs 1 % and needs no look at the routes.
func (e EgressIPv6) LimitSegments() error {
	const minMTU, headers = 1280, 60
	all := ruleChain{Chain: &nftables.Chain{Name: "segments", Table: ipv6Table}}
	all.hook(nftables.ChainTypeFilter, nftables.ChainHookForward, *nftables.ChainPriorityMangle)
	for _, side := range []expr.MetaKey{expr.MetaKeyIIFNAME, expr.MetaKeyOIFNAME} {
		all.add(withSYN(), nft.Interface(side, e.Bridge, expr.CmpOpEq), clampTo(minMTU-headers))
	}
	return install(all)
}

// install sets chains of one table in one transaction, unless the kernel has them. Each comes after those that it uses.
func install(chains ...ruleChain) error {
	c, err := nftables.New(nft.LargeBuffers)
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if !slices.ContainsFunc(chains, func(x ruleChain) bool { return !x.isInstalled(c) }) {
		return nil
	}
	c.AddTable(chains[0].Table)
	for _, x := range chains {
		x.replace(c)
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("set chain %s: %w", chains[len(chains)-1].Name, err)
	}
	return nil
}
