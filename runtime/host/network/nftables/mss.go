package nftables

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

const mssChain = "mss"

// Tunnels are the names of links with a smaller MTU through which packets are forwarded.
type Tunnels []string

// Apply limits the segment size of TCP connections that are forwarded into the tunnels, in case routers do not report packets that are too large. It
// also accepts forwarding from and to the tunnels where iptables drops by default: from clients outside to tasks of other nodes, and between nodes
// that this one relays. Of what comes to this machine through them it accepts requests for images, and ICMP, by which nodes test their paths.
func (t Tunnels) Apply() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if err := t.setMSS(c); err != nil {
		return fmt.Errorf("set segment size: %w", err)
	}
	for _, link := range t {
		if err := acceptForward(c, link); err != nil {
			return fmt.Errorf("accept forwarding of %s: %w", link, err)
		}
		comment := "nodes on " + link
		if err := accept(c, "INPUT", rule{comment, link, false, "tcp", host.ImagePort}, rule{comment, link, false, "icmp", 0}); err != nil {
			return fmt.Errorf("accept nodes on %s: %w", link, err)
		}
	}
	return nil
}

func (t Tunnels) setMSS(c *nftables.Conn) error {
	table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}
	chain := &nftables.Chain{Name: mssChain, Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityMangle}
	comment := "into " + strings.Join(t, ", ")
	if rules, err := c.GetRules(table, chain); err == nil && len(rules) == len(t) && (len(rules) == 0 || commentOf(rules[0]) == comment) {
		return nil
	}
	c.AddTable(table)
	c.AddChain(chain)
	c.FlushChain(chain)
	for _, link := range t {
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: clamp(link), UserData: userdata.AppendString(nil, userdata.TypeComment, comment)})
	}
	return c.Flush()
}

// clamp returns: oifname LINK tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu.
func clamp(link string) []expr.Any {
	return slices.Concat(nft.Interface(expr.MetaKeyOIFNAME, link, expr.CmpOpEq), withSYN(), clampToRoute())
}

// withSYN matches the two segments that open a TCP connection.
func withSYN() []expr.Any {
	const flags, syn, synOrReset = 13, 2, 6
	return append(nft.Protocol(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{synOrReset}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{syn}})
}

// clampToRoute lowers the segment size to what the routes to both ends carry.
func clampToRoute() []expr.Any {
	return []expr.Any{
		&expr.Rt{Register: 1, Key: expr.RtTCPMSS},
		&expr.Byteorder{SourceRegister: 1, DestRegister: 1, Op: expr.ByteorderHton, Len: 2, Size: 2},
		lowerMSS(),
	}
}

func clampTo(mss int) []expr.Any {
	size := binary.BigEndian.AppendUint16(nil, uint16(mss))
	return []expr.Any{&expr.Immediate{Register: 1, Data: size}, lowerMSS()}
}

// lowerMSS sets the segment size from register 1. The kernel never raises it.
func lowerMSS() expr.Any {
	const maxseg = 2
	return &expr.Exthdr{SourceRegister: 1, Type: maxseg, Offset: 2, Len: 2, Op: expr.ExthdrOpTcpopt}
}
