package fencerules

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network/nftables/nft"
	"warren.io/warren/runtime/policy/fence"
)

// rule is a packet rule, or a part of one.
type rule = []expr.Any

var (
	join   = slices.Concat[rule]
	accept = rule{&expr.Verdict{Kind: expr.VerdictAccept}}
	drop   = rule{&expr.Verdict{Kind: expr.VerdictDrop}}
)

func goTo(chain string) rule { return rule{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}} }
func jump(chain string) rule { return rule{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}} }

// first is the register in which values and keys begin. Each further register holds four bytes.
const first = unix.NFT_REG32_00

// family is a version of IP.
type family struct {
	name                string // ends the names of its sets
	number, icmp        byte
	etherType           uint16
	source, destination uint32 // offsets in the header
	address             nftables.SetDatatype
}

var (
	ipv4 = family{"v4", unix.NFPROTO_IPV4, unix.IPPROTO_ICMP, unix.ETH_P_IP, nft.Source, nft.Destination, nftables.TypeIPAddr}
	ipv6 = family{"v6", unix.NFPROTO_IPV6, unix.IPPROTO_ICMPV6, unix.ETH_P_IPV6, 8, 24, nftables.TypeIP6Addr}
)

func familyOf(a netip.Addr) family {
	if a.Is4() {
		return ipv4
	}
	return ipv6
}

func equals(load expr.Any, value ...byte) rule {
	return rule{load, &expr.Cmp{Op: expr.CmpOpEq, Register: first, Data: value}}
}

func (f family) matches() rule {
	return equals(&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: first}, f.number)
}

func (f family) load(offset, register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.address.Bytes}
}

// compareDestination relies on an earlier match of the family.
func compareDestination(p netip.Prefix, op expr.CmpOp) rule {
	f := familyOf(p.Addr())
	size := f.address.Bytes
	switch {
	case p.Bits() == 0: // only as "equal", since an exception is smaller than its range
		return nil
	case p.IsSingleIP():
		return rule{f.load(f.destination, first), &expr.Cmp{Op: op, Register: first, Data: p.Addr().AsSlice()}}
	}
	return rule{
		f.load(f.destination, first),
		&expr.Bitwise{SourceRegister: first, DestRegister: first, Len: size, Mask: net.CIDRMask(p.Bits(), int(size)*8), Xor: make([]byte, size)},
		&expr.Cmp{Op: op, Register: first, Data: p.Masked().Addr().AsSlice()},
	}
}

func to(p netip.Prefix) rule {
	return join(familyOf(p.Addr()).matches(), compareDestination(p, expr.CmpOpEq))
}

func loadPort(register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
}

func (f family) toPorts(p fence.Ports) rule {
	protocol := byte(unix.IPPROTO_TCP)
	switch p.Protocol {
	case v1.ICMP:
		return nft.Protocol(f.icmp)
	case v1.UDP:
		protocol = unix.IPPROTO_UDP
	}
	low, high := binary.BigEndian.AppendUint16(nil, p.First), binary.BigEndian.AppendUint16(nil, p.Last)
	if p.First == p.Last {
		return join(nft.Protocol(protocol), equals(loadPort(first), low...))
	}
	return join(nft.Protocol(protocol), rule{loadPort(first), &expr.Range{Op: expr.CmpOpEq, Register: first, FromData: low, ToData: high}})
}

func inSet(s *nftables.Set) expr.Any { return &expr.Lookup{SourceRegister: first, SetName: s.Name} }

func newSet(table *nftables.Table, name string, key ...nftables.SetDatatype) *nftables.Set {
	s := &nftables.Set{Table: table, Name: name, KeyType: key[0]}
	if len(key) > 1 {
		s.KeyType, s.Concatenation = nftables.MustConcatSetType(key...), true
	}
	return s
}

func addSets(c *nftables.Conn, all []*nftables.Set) error {
	for _, s := range all {
		if err := c.AddSet(s, nil); err != nil {
			return err
		}
	}
	return nil
}

func addRules(c *nftables.Conn, chain *nftables.Chain, rules ...rule) {
	for _, r := range rules {
		c.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: r})
	}
}
