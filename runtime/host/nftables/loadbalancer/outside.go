package loadbalancer

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/netif"
	"warren.io/warren/runtime/host/nftables/nft"
)

const outsideChain = "from-outside"

// divertOutside sends the connections of other machines to outsideChain.
func (p networkConfig) divertOutside() []expr.Any {
	return join(nft.OtherLink(expr.MetaKeyIIFNAME, p.Bridge, netif.TunnelPrefixes), gotoChain(outsideChain))
}

// outsideRules offer other machines only the published ports, and those of one address only in its network.
func (p networkConfig) outsideRules() [][]expr.Any {
	if p.DirectAccess {
		return append([][]expr.Any{jumpToChain("services")}, p.refuseUnknown(routeInterface())...)
	}
	toAddressOfLink := []expr.Any{
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true, FlagIIF: true},
		&expr.Cmp{Op: equal, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, unix.RTN_LOCAL)},
	}
	return [][]expr.Any{
		join(nft.InNetwork(toAddress, p.Services, notEqual), nft.ToSharedAddress.Match(equal), jumpToChain("ports")),
		join(nft.InNetwork(toAddress, p.Services, notEqual), toAddressOfLink, jumpToChain("ports")),
		join(nft.InNetwork(toAddress, p.Subnet, notEqual), toLocal(), gotoChain("published")),
	}
}
