package loadbalancer

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// gatewaySet has the published ports that tasks also reach at the bridge's address, which they know as host-gateway.
var gatewaySet = newSet("gateway", nftables.TypeInetProto, nftables.TypeInetService)

// isOpenAtGateway leaves that address to those who have no other: the DNS server, and tasks with the host's network.
func (f frontend) isOpenAtGateway(w pool) bool {
	return f.scope() == published && f.port != dnsPort && !slices.ContainsFunc(w.backends, f.isBoundBy)
}

// publishAtGateway has to precede the rules that select a slot, which overwrite the tag of internal tasks.
func (p networkConfig) publishAtGateway() []expr.Any {
	fromTask := nft.Interface(expr.MetaKeyIIFNAME, p.Bridge, equal)
	toGateway := nft.InNetwork(toAddress, netip.PrefixFrom(p.Subnet.Addr().Next(), 32), equal)
	front, _ := published.load()
	mayLeave := nft.FromInternal.Match(notEqual)
	return join(fromTask, toGateway, mayLeave, front, inSet(gatewaySet), jumpToChain(published.name))
}
