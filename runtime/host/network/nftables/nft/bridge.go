package nft

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// TaskLinkPrefix begins the names of the node's ends of all veths.
const TaskLinkPrefix = "wv"

// EtherType matches the frames of a protocol.
func EtherType(protocol uint16) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, protocol)},
	}
}

// DropIPv6BetweenTasks is a rule for the forward hook of bridges.
func DropIPv6BetweenTasks() []expr.Any {
	return append(EtherType(unix.ETH_P_IPV6),
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte(TaskLinkPrefix)},
		&expr.Verdict{Kind: expr.VerdictDrop},
	)
}
