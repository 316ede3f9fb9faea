package nft

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
)

// OutsideMark is a bit in the marks of packets and connections. It says that the far end is outside of the cluster,
// whatever its address.
const OutsideMark = 1 << 28

// IsOutside matches packets with OutsideMark.
func IsOutside() []expr.Any {
	return Flag(&expr.Meta{Key: expr.MetaKeyMARK, Register: 1}, OutsideMark, true)
}

// Flag matches if a bit is set, or if it is not, in the value that load puts into register 1.
func Flag(load expr.Any, bit uint32, set bool) []expr.Any {
	op := expr.CmpOpEq
	if set {
		op = expr.CmpOpNeq
	}
	mask, zero := binary.NativeEndian.AppendUint32(nil, bit), make([]byte, 4)
	return []expr.Any{
		load,
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: mask, Xor: zero},
		&expr.Cmp{Op: op, Register: 1, Data: zero},
	}
}
