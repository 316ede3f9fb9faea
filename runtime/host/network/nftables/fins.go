package nftables

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/conntrack"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// Connection tracking takes the second FIN of a connection for that of the other side, even if the same side has only
// sent its own again. It then forgets the connection after two minutes, and with it the NAT that a late answer needs.

// repeatedFINsSet has the addresses and ports of packets that have repeated a FIN.
func repeatedFINsSet() *nftables.Set {
	address, port := nftables.TypeIPAddr, nftables.TypeInetService
	return &nftables.Set{
		Table: &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}, Name: "repeated-fins",
		KeyType: nftables.MustConcatSetType(address, port, address, port),
		Dynamic: true, HasTimeout: true, Timeout: 2 * time.Minute, Size: 8192,
	}
}

// RepeatedFINs returns the connections with NAT on which a side has repeated its FIN within two minutes.
func RepeatedFINs() (all []conntrack.Tuple, err error) {
	c, err := nftables.New()
	if err != nil {
		return nil, fmt.Errorf("open nftables: %w", err)
	}
	const endSize = 8 // each part of a key is padded to four bytes
	end := func(key []byte) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(key)), binary.BigEndian.Uint16(key[4:]))
	}
	elements, err := c.GetSetElements(repeatedFINsSet())
	for _, e := range elements {
		if len(e.Key) == 2*endSize {
			all = append(all, conntrack.Tuple{Protocol: unix.IPPROTO_TCP, From: end(e.Key), To: end(e.Key[endSize:])})
		}
	}
	return all, err
}

// NoteRepeatedFINs sets the rules for RepeatedFINs. They also label connections with the sides that have closed them.
func NoteRepeatedFINs() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	repeated := repeatedFINsSet()
	chains := finChains(repeated)
	if !slices.ContainsFunc(chains, func(x ruleChain) bool { return !x.isInstalled(c) }) {
		return nil
	}
	c.AddTable(repeated.Table)
	if _, err := c.GetSetByName(repeated.Table, repeated.Name); err != nil {
		if err := c.AddSet(repeated, nil); err != nil {
			return err
		}
	}
	for _, x := range chains {
		x.replace(c)
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("note repeated FINs: %w", err)
	}
	return nil
}

// finChains returns the chains, each after those that it uses. They run before NAT, so that the addresses of a packet
// are those by which the kernel finds its connection.
func finChains(repeated *nftables.Set) []ruleChain {
	const register = unix.NFT_REG32_00
	port := func(offset, register uint32) expr.Any {
		return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: 2}
	}
	note := []expr.Any{
		nft.Address(nft.Source, register), port(0, register+1), nft.Address(nft.Destination, register+2), port(2, register+3),
		&expr.Dynset{SrcRegKey: register, SetName: repeated.Name, Operation: unix.NFT_DYNSET_OP_UPDATE},
	}
	const translated = 1<<4 | 1<<5 // IPS_SRC_NAT, IPS_DST_NAT
	done := verdict(expr.VerdictReturn, "")

	fins := newChain("fins")
	fins.add(nft.Flag(ct(expr.CtKeySTATUS), translated, false), done)
	fins.add(nft.Interface(expr.MetaKeyIIFNAME, "lo", expr.CmpOpEq), done) // it was seen when it left
	for direction := range byte(2) {
		label := conntrack.ClosedBy(direction)
		inDirection := []expr.Any{ct(expr.CtKeyDIRECTION), &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{direction}}}
		fins.add(inDirection, hasAnyBit(ct(expr.CtKeyLABELS), label[:]), nft.Protocol(unix.IPPROTO_TCP), note)
		fins.add(inDirection, []expr.Any{
			&expr.Immediate{Register: 1, Data: label[:]},
			&expr.Ct{Key: expr.CtKeyLABELS, Register: 1, SourceRegister: true},
		})
	}

	const flags, fin = 13, 1
	hasFIN := hasAnyBit(&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1}, []byte{fin})
	hooked := func(name string, hook *nftables.ChainHook) ruleChain {
		chain := newChain(name)
		chain.hook(nftables.ChainTypeFilter, hook, *nftables.ChainPriorityConntrack+5)
		chain.add(nft.Protocol(unix.IPPROTO_TCP), hasFIN, verdict(expr.VerdictJump, fins.Name))
		return chain
	}
	return []ruleChain{fins, hooked("fins-in", nftables.ChainHookPrerouting), hooked("fins-out", nftables.ChainHookOutput)}
}

func hasAnyBit(load expr.Any, mask []byte) []expr.Any {
	zero := make([]byte, len(mask))
	return []expr.Any{
		load,
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(mask)), Mask: mask, Xor: zero},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: zero},
	}
}
