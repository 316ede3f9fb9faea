// Package nft has what Warren's tables share: changes of large sets, and the expressions of most rules.
package nft

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Source and Destination are the offsets of the addresses in an IPv4 header.
const Source, Destination = 12, 16

// LargeBuffers makes room for a transaction with a whole table: it is sent at once, and each of its messages is answered.
var LargeBuffers = nftables.WithSockOptions(func(s *netlink.Conn) error {
	return errors.Join(s.SetWriteBuffer(256<<20), s.SetReadBuffer(256<<20))
})

// elementsAtOnce is how many elements fit into one message of at most 64 KiB.
const elementsAtOnce = 400

// Change calls a method like SetAddElements, as often as the number of elements requires.
func Change(method func(*nftables.Set, []nftables.SetElement) error, set *nftables.Set, all []nftables.SetElement) error {
	for some := range slices.Chunk(all, elementsAtOnce) {
		if err := method(set, some); err != nil {
			return fmt.Errorf("change set %s: %w", set.Name, err)
		}
	}
	return nil
}

// Address loads an address of a packet into a register.
func Address(offset, register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: 4}
}

// InNetwork compares the network of an address.
func InNetwork(offset uint32, network netip.Prefix, op expr.CmpOp) []expr.Any {
	const register = unix.NFT_REG32_00
	return []expr.Any{Address(offset, register),
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 4, Mask: net.CIDRMask(network.Bits(), 32), Xor: make([]byte, 4)},
		&expr.Cmp{Op: op, Register: register, Data: network.Masked().Addr().AsSlice()}}
}

// Interface compares the interface by which a packet arrives or leaves.
func Interface(key expr.MetaKey, name string, op expr.CmpOp) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: op, Register: 1, Data: InterfaceName(name)}}
}

// InterfaceName returns the form in which the kernel compares whole names.
func InterfaceName(name string) []byte {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded[:unix.IFNAMSIZ-1], name)
	return padded
}

// Protocol matches packets of a protocol like unix.IPPROTO_TCP.
func Protocol(p byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{p}}}
}

// Refuse returns rules that refuse the matching connections, so that nobody waits for an answer. TCP gets a reset, since the kernel limits the rate
// of the other kind.
func Refuse(match ...expr.Any) [][]expr.Any {
	reset := &expr.Reject{Type: unix.NFT_REJECT_TCP_RST}
	return [][]expr.Any{slices.Concat(match, Protocol(unix.IPPROTO_TCP), []expr.Any{reset}), slices.Concat(match, []expr.Any{Unreachable})}
}

// Unreachable answers that nobody listens at the port.
var Unreachable expr.Any = &expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: 3}

// SetSource translates the source address of a connection.
func SetSource(a netip.Addr) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: a.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1},
	}
}
