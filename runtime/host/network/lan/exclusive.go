package lan

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

const dnsPort = 53

var exclusiveTable = &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "warren-exclusive"}

// IsExclusive reports whether a task with these interfaces has no other way out of the cluster.
func IsExclusive(all []v1.LANInterface) bool {
	return slices.ContainsFunc(all, func(l v1.LANInterface) bool { return l.Exclusive })
}

// IsExclusive reports whether the links of a namespace are its only way out of the cluster.
func (l *Links) IsExclusive(namespace string) bool {
	t := l.task(namespace)
	return t != nil && IsExclusive(t.want)
}

// BlocksNodes reports whether a namespace has the rules of BlockNodes, which outlast this process.
func BlocksNodes(namespace string) bool { return hasTable(namespace, exclusiveTable) }

// BlockNodes sets whether a namespace is refused connections to the addresses that nodes have in the task network.
// Its node still answers DNS, and nodes can still connect to the task, as for health checks.
func BlockNodes(namespace string, c host.NetworkConfig, block bool) error {
	if block == hasTable(namespace, exclusiveTable) {
		return nil
	}
	kernel := &nftables.Conn{}
	if block {
		chain := kernel.AddChain(&nftables.Chain{
			Name: "leaving", Table: kernel.AddTable(exclusiveTable), Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityFilter,
		})
		for _, rule := range nodeRules(c) {
			kernel.AddRule(&nftables.Rule{Table: exclusiveTable, Chain: chain, Exprs: rule})
		}
	} else {
		kernel.DelTable(exclusiveTable)
	}
	if err := netif.InNamespace(namespace, kernel.Flush); err != nil {
		return fmt.Errorf("set the task's access to nodes: %w", err)
	}
	return nil
}

// nodeRules relies on the layout of the task network: its first subnet has the mesh addresses, and every other one
// begins with the address of a node's bridge.
func nodeRules(c host.NetworkConfig) [][]expr.Any {
	to := func(network netip.Prefix) []expr.Any { return nft.InNetwork(nft.Destination, network, expr.CmpOpEq) }
	equals := func(base expr.PayloadBase, offset uint32, data ...byte) []expr.Any {
		return []expr.Any{
			&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: uint32(len(data))},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data},
		}
	}
	tasks := cmp.Or(c.Tasks, c.Subnet).Masked()
	isKnown := nft.Flag(&expr.Ct{Key: expr.CtKeySTATE, Register: 1}, expr.CtStateBitNEW, false)
	toDNS := slices.Concat(to(netip.PrefixFrom(c.Subnet.Addr().Next(), 32)),
		equals(expr.PayloadBaseTransportHeader, 2, binary.BigEndian.AppendUint16(nil, dnsPort)...))
	toBridges := slices.Concat(to(tasks), equals(expr.PayloadBaseNetworkHeader, nft.Destination+3, 1))
	toMesh := slices.Concat(to(netip.PrefixFrom(tasks.Addr(), c.Subnet.Bits())),
		nft.InNetwork(nft.Destination, c.Subnet, expr.CmpOpNeq))
	accept := []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	allowed := [][]expr.Any{
		slices.Concat(isKnown, accept),
		slices.Concat(nft.Protocol(unix.IPPROTO_UDP), toDNS, accept),
		slices.Concat(nft.Protocol(unix.IPPROTO_TCP), toDNS, accept),
	}
	return slices.Concat(allowed, nft.Refuse(toBridges...), nft.Refuse(toMesh...))
}
