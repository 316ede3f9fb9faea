package nft

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// IsBroadcastTo matches the broadcast frames for the last address of an IPv4 network.
func IsBroadcastTo(network netip.Prefix) []expr.Any {
	last := network.Addr().As4()
	for bit := network.Bits(); bit < 32; bit++ {
		last[bit/8] |= 0x80 >> (bit % 8)
	}
	return slices.Concat(InNetwork(Destination, netip.PrefixFrom(netip.AddrFrom4(last), 32), expr.CmpOpEq), []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.PACKET_BROADCAST}},
	})
}
