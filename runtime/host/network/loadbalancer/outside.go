package loadbalancer

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

const outsideChain = "other-machines"

// fromOutside matches the connections of other machines.
func (p networkConfig) fromOutside() []expr.Any {
	return nft.OtherLink(expr.MetaKeyIIFNAME, p.Bridge, netif.TunnelPrefixes)
}

// outsideRules offer other machines only the published ports, and those of one address only in its network.
func (p networkConfig) outsideRules() [][]expr.Any {
	atOne := jumpToChain(onePortGate.chainName())
	atAny := join(nft.InNetwork(toAddress, p.Subnet, notEqual), gotoChain(publishedGate.chainName()))
	if p.DirectAccess {
		return [][]expr.Any{join(nft.InNetwork(toAddress, p.Services, notEqual), atOne), atAny}
	}
	toAddressOfLink := []expr.Any{
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true, FlagIIF: true},
		&expr.Cmp{Op: equal, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, unix.RTN_LOCAL)},
	}
	return [][]expr.Any{
		join(nft.InNetwork(toAddress, p.Services, notEqual), nft.ToSharedAddress.Match(equal), atOne),
		join(nft.InNetwork(toAddress, p.Services, notEqual), toAddressOfLink, atOne),
		atAny,
	}
}
