package nft

import (
	"github.com/google/nftables/expr"
)

// OtherLink matches the links that are neither the cluster's nor the loopback. The tunnels are name prefixes.
func OtherLink(key expr.MetaKey, bridge string, tunnels []string) (match []expr.Any) {
	for _, prefix := range tunnels {
		match = append(match,
			&expr.Meta{Key: key, Register: 1},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: []byte(prefix)})
	}
	for _, name := range []string{bridge, "lo"} {
		match = append(match, Interface(key, name, expr.CmpOpNeq)...)
	}
	return match
}
