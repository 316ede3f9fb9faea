package nftables

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

const (
	// MaxSources is the number of networks that Sources can tell apart.
	MaxSources = 15
	// SourceMask has the bits of a packet's mark that Sources sets.
	SourceMask = MaxSources << sourceShift

	sourceShift   = 24
	sourcesPrefix = "sources-" // of the names of chains
)

// SourceMark returns the mark for an index of Sources.Networks.
func SourceMark(index int) uint32 { return uint32(index+1) << sourceShift }

// Sources marks the packets of published ports by the address that the client has connected to. A reply gets that
// source only after it has been routed, so routing rules have to go by the mark.
type Sources struct {
	Tasks    netip.Prefix
	Networks []netip.Prefix // with addresses of the machine; the first match counts
}

// Apply sets the rules. Without networks there are none, since they would see every packet.
func (s Sources) Apply() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	marks := s.marks()
	hooks := s.hooks(marks.Name)
	if !slices.ContainsFunc(hooks, func(x ruleChain) bool { return !x.isInstalled(c) }) {
		return nil
	}
	if err := deleteChains(c, sourcesPrefix); err != nil {
		return err
	}
	if len(s.Networks) > 0 {
		c.AddTable(marks.Table)
		marks.replace(c)
		for _, chain := range hooks {
			chain.replace(c)
		}
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("mark the connections to published ports: %w", err)
	}
	return nil
}

// marks returns the chain that sets the marks. Its name tells its content, since the library cannot read back a rule
// with the address of a connection.
func (s Sources) marks() ruleChain {
	var (
		mark     = &expr.Meta{Key: expr.MetaKeyMARK, Register: 1}
		done     = verdict(expr.VerdictReturn, "")
		bothEnds = func(op expr.CmpOp) []expr.Any {
			return append(nft.InNetwork(nft.Source, s.Tasks, op), nft.InNetwork(nft.Destination, s.Tasks, op)...)
		}
	)
	chain := newChain(sourcesPrefix)
	chain.add(nft.Flag(mark, ^uint32(OutsideMark), true), done)                 // the owner's marks decide
	chain.add(bothEnds(expr.CmpOpNeq), done)                                    // another program has redirected it
	chain.add(bothEnds(expr.CmpOpEq), nft.Flag(mark, OutsideMark, false), done) // the client is a task
	for i, network := range s.Networks {
		bits := SourceMark(i)
		chain.add(connectedTo(network), []expr.Any{
			mark,
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: native(^bits), Xor: native(bits)},
			&expr.Meta{Key: expr.MetaKeyMARK, Register: 1, SourceRegister: true},
		}, done)
	}
	chain.Name += fmt.Sprintf("%x", tagOf(slices.Concat(chain.rules...)))
	return chain
}

// hooks returns the chains that see the packets. Requests need the mark, too, for rp_filter.
func (s Sources) hooks(marks string) []ruleChain {
	afterNAT := *nftables.ChainPriorityNATDest + 10
	in := newChain(sourcesPrefix + "in")
	in.hook(nftables.ChainTypeFilter, nftables.ChainHookPrerouting, afterNAT)
	in.add(redirected(true), verdict(expr.VerdictJump, marks))

	// Tasks in the host's network answer from the address of the bridge.
	out := newChain(sourcesPrefix + "out")
	out.hook(nftables.ChainTypeRoute, nftables.ChainHookOutput, afterNAT)
	out.add(redirected(true), verdict(expr.VerdictJump, marks))
	return []ruleChain{in, out}
}

// connectedTo matches the destination that a connection had before NAT.
func connectedTo(network netip.Prefix) []expr.Any {
	mask := net.CIDRMask(network.Bits(), 32)
	return []expr.Any{
		ct(expr.CtKeyDST),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: mask, Xor: native(0)},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: network.Masked().Addr().AsSlice()},
	}
}

// deleteChains queues the deletion of our chains with a prefix; the caller flushes.
func deleteChains(c *nftables.Conn, prefix string) error {
	chains, err := c.ListChainsOfTableFamily(nftables.TableFamilyIPv4)
	if err != nil {
		return fmt.Errorf("list chains: %w", err)
	}
	chains = slices.DeleteFunc(chains, func(x *nftables.Chain) bool {
		return x.Table.Name != TableName || !strings.HasPrefix(x.Name, prefix)
	})
	for _, chain := range chains { // they refer to each other
		c.FlushChain(chain)
	}
	for _, chain := range chains {
		c.DelChain(chain)
	}
	return nil
}
