package loadbalancer

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// The expressions of the rules. Registers hold four bytes each; a key uses several.
//
// Each rule is one that nft can list and load again: administrators save the whole ruleset, and one bad line would keep all of it from loading.
const (
	reg0, reg1 = unix.NFT_REG32_00, unix.NFT_REG32_01

	fromAddress, toAddress = nft.Source, nft.Destination

	equal, notEqual = expr.CmpOpEq, expr.CmpOpNeq

	tcp, icmp = unix.IPPROTO_TCP, unix.IPPROTO_ICMP
)

// join returns the expressions of all its arguments.
var join = slices.Concat[[]expr.Any]

// port loads the destination port.
func port(register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
}

// sourcePort loads the source port.
func sourcePort(register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 2}
}

// load loads the frontend of a packet, and returns the next free register.
func (s *scope) load() (out []expr.Any, next uint32) {
	if next = reg0; s.address {
		out, next = append(out, nft.Address(toAddress, next)), next+1
	}
	if s.port {
		out, next = append(out, &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: next}, port(next+1)), next+2
	}
	return out, next
}

func immediate(register, value uint32) expr.Any {
	return &expr.Immediate{Register: register, Data: binary.NativeEndian.AppendUint32(nil, value)}
}

// firstSlot, randomSlot and hashSlot load the number of a slot.
func firstSlot() []expr.Any { return []expr.Any{immediate(reg0, 0)} }

func randomSlot(below uint32) []expr.Any {
	return []expr.Any{&expr.Numgen{Register: reg0, Modulus: below, Type: unix.NFT_NG_RANDOM}}
}

// hashSlot selects a slot by the client's address, the same one on every node.
func hashSlot(below uint32) []expr.Any {
	return []expr.Any{nft.Address(fromAddress, reg0),
		&expr.Hash{SourceRegister: reg0, DestRegister: reg0, Length: 4, Modulus: below, Seed: 1, Type: expr.HashTypeJenkins}}
}

// dnatToSlot looks the loaded slot up and redirects the connection to its backend. If there is no element, the next rule is tried.
//
// For nft each part of a key has to be a field of the packet, so the slot passes through one. Marks belong to the administrator. The priority
// only selects a queue for this first packet, and the kernel sets it anew when it forwards one.
func (s *scope) dnatToSlot() []expr.Any {
	front, slot := s.load()
	dnat := &expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg0}
	if s.port {
		dnat.RegProtoMin = reg1
	}
	return join([]expr.Any{&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: reg0}}, front, []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: slot},
		&expr.Lookup{SourceRegister: reg0, DestRegister: reg0, IsDestRegSet: true, SetName: s.slots.Name}, dnat})
}

// inSet matches if a set has the frontend in the registers.
func inSet(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: reg0, SetName: set.Name}}
}

func notInSet(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: reg0, SetName: set.Name, Invert: true}}
}

// toAnyOf matches if a set has the destination address.
func toAnyOf(set *nftables.Set) []expr.Any {
	return join([]expr.Any{nft.Address(toAddress, reg0)}, inSet(set))
}

func redirect() []expr.Any { return []expr.Any{&expr.Redir{}} }

// routeInterface and outInterface load the link by which a packet will leave, before and after the kernel has routed it.
func routeInterface() expr.Any { return &expr.Fib{Register: 1, ResultOIFNAME: true, FlagDADDR: true} }
func outInterface() expr.Any   { return &expr.Meta{Key: expr.MetaKeyOIFNAME, Register: 1} }

func toLocal() []expr.Any { return localDestination(equal) }

func localDestination(op expr.CmpOp) []expr.Any {
	return []expr.Any{&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true},
		&expr.Cmp{Op: op, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, unix.RTN_LOCAL)}}
}

// isDNAT matches redirected connections.
func isDNAT() []expr.Any {
	const dstNAT = 1 << 5 // IPS_DST_NAT
	return nft.Flag(&expr.Ct{Key: expr.CtKeySTATUS, Register: 1}, dstNAT, true)
}

// isRefusal matches the answer to the first packet of a connection to a port where nobody listens: a reset with sequence number 0.
func isRefusal() []expr.Any {
	const flags, number = 13, 4 // offsets in a TCP header
	const reset, ack = 1 << 2, 1 << 4
	const answer = 1 // direction of a packet
	return join(nft.Protocol(tcp), []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1},
		&expr.Cmp{Op: equal, Register: 1, Data: []byte{reset | ack}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: number, Len: 4},
		&expr.Cmp{Op: equal, Register: 1, Data: make([]byte, 4)},
		&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1},
		&expr.Cmp{Op: equal, Register: 1, Data: []byte{answer}},
	}, isDNAT())
}

// addToSet adds the key in the registers to a set, until its timeout.
func addToSet(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: reg0, SetName: set.Name, Operation: unix.NFT_DYNSET_OP_ADD}}
}

func gotoChain(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}}
}

// jumpToChain continues with the next rule if the chain returns no verdict.
func jumpToChain(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}}
}

func masquerade() []expr.Any    { return []expr.Any{&expr.Masq{}} }
func returnVerdict() []expr.Any { return []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}} }
func dropVerdict() []expr.Any   { return []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}} }
