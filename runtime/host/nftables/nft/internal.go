package nft

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
)

// internalTag tells the rules for IP, which do not see the ports of the bridge, that an internal task has sent a
// packet. It is kept in the packet's priority, since wg-quick and many firewalls overwrite its mark.
var internalTag = binary.NativeEndian.AppendUint32(nil, 0x57490000)

// TagInternal tags a packet as that of an internal task.
func TagInternal() []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: internalTag},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: 1, SourceRegister: true},
	}
}

// IsNotInternal matches packets without that tag.
func IsNotInternal() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: 1},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: internalTag},
	}
}
