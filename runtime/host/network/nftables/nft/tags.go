package nft

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
)

// Tag is what an earlier table tells the load balancer about an arriving packet. It is kept in the packet's priority,
// since wg-quick and many firewalls overwrite its mark.
type Tag uint32

const (
	// FromInternal is set on the bridge, whose ports the rules for IP do not see.
	FromInternal Tag = 0x57490000 + iota
	// ToSharedAddress says that the destination counts as an address of the link by which the packet has arrived.
	ToSharedAddress
)

// ForIPv6Client is set by the proxy of published ports. Its last four bits choose the usual band of a link's queue.
const ForIPv6Client Tag = 0x57490010

// The first packet of a connection from outside to a published port, at one address or at any, is asking on its way
// through the machine's firewall. Then it is admitted.
const (
	AskingAtOne Tag = 0x57490020 + iota
	AskingAtAny
	AdmittedAtOne
	AdmittedAtAny
)

// IsAskingOrAdmitted matches these four tags.
func IsAskingOrAdmitted() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binary.NativeEndian.AppendUint32(nil, ^uint32(3)), Xor: make([]byte, 4)},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, uint32(AskingAtOne))},
	}
}

// Set gives a packet the tag.
func (t Tag) Set() []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: binary.NativeEndian.AppendUint32(nil, uint32(t))},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: 1, SourceRegister: true},
	}
}

// Match compares the tag with that of a packet.
func (t Tag) Match(op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: 1},
		&expr.Cmp{Op: op, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, uint32(t))},
	}
}
