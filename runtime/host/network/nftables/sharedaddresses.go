package nftables

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// SharedAddress is an address of the machine whose clients arrive by a link that does not have it.
type SharedAddress struct {
	Address netip.Addr
	Link    string // "": any
	WayBack string // the link by which the machine has to reach a client; "": any
}

// ShareAddresses opens the ports that are published at these addresses on these links, too.
func ShareAddresses(all []SharedAddress) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	chain := newChain("shared-addresses")
	chain.hook(nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest-5)
	for _, a := range all {
		match := nft.InNetwork(nft.Destination, netip.PrefixFrom(a.Address, 32), expr.CmpOpEq)
		if a.Link != "" {
			match = append(match, nft.Interface(expr.MetaKeyIIFNAME, a.Link, expr.CmpOpEq)...)
		}
		if a.WayBack != "" {
			match = append(match, &expr.Fib{Register: 1, ResultOIFNAME: true, FlagSADDR: true},
				&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: nft.InterfaceName(a.WayBack)})
		}
		chain.add(match, nft.ToSharedAddress.Set())
	}
	if chain.isInstalled(c) {
		return nil
	}
	c.AddTable(chain.Table)
	chain.replace(c)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("share addresses between links: %w", err)
	}
	return nil
}
