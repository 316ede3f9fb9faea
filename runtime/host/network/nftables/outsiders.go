package nftables

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// OutsideMark is the bit that Outsiders sets in the marks of packets and connections.
const OutsideMark = nft.OutsideMark

// Outsiders marks the connections with machines that have an address of the cluster's networks, and are not part of it.
// The link of the first packet tells them from tasks, since the address cannot.
type Outsiders struct {
	Tasks, Services netip.Prefix
	Subnet          netip.Prefix   // of this node
	Own             []netip.Prefix // the addresses of this node on the bridge and in the mesh
	Bridge          string
	Tunnels         []string // name prefixes
	DirectAccess    bool     // other machines may connect to the addresses in Own
}

// seenSet has the addresses of recent outsiders.
func seenSet() *nftables.Set {
	return &nftables.Set{
		Table: &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}, Name: "outsiders",
		KeyType: nftables.TypeIPAddr, Dynamic: true, HasTimeout: true, Timeout: time.Hour, Size: 256,
	}
}

// SeenOutsiders returns some of the outsiders from which packets have arrived within an hour, sorted.
func SeenOutsiders() (seen []netip.Addr, err error) {
	c, err := nftables.New()
	if err != nil {
		return nil, fmt.Errorf("open nftables: %w", err)
	}
	elements, err := c.GetSetElements(seenSet())
	for _, e := range elements {
		if a, ok := netip.AddrFromSlice(e.Key); ok {
			seen = append(seen, a)
		}
	}
	slices.SortFunc(seen, netip.Addr.Compare)
	return seen, err
}

// Apply sets the rules, and reports whether they were missing or different.
func (o Outsiders) Apply() (changed bool, err error) {
	c, err := nftables.New()
	if err != nil {
		return false, fmt.Errorf("open nftables: %w", err)
	}
	seen := seenSet()
	chains := o.chains(seen)
	if !slices.ContainsFunc(chains, func(x ruleChain) bool { return !x.isInstalled(c) }) {
		return false, nil
	}
	c.AddTable(seen.Table)
	if _, err := c.GetSetByName(seen.Table, seen.Name); err != nil {
		if err := c.AddSet(seen, nil); err != nil {
			return false, err
		}
	}
	for _, x := range chains {
		x.replace(c)
	}
	if err := c.Flush(); err != nil {
		return false, fmt.Errorf("mark connections with other machines: %w", err)
	}
	return true, nil
}

// chains returns all chains, each after those that it uses. Only the last two see more than first packets.
func (o Outsiders) chains(seen *nftables.Set) []ruleChain {
	chain := func(name string) ruleChain { return ruleChain{Chain: &nftables.Chain{Name: name, Table: seen.Table}} }
	remember := []expr.Any{
		nft.Address(nft.Source, 1),
		&expr.Dynset{SrcRegKey: 1, SetName: seen.Name, Operation: unix.NFT_DYNSET_OP_UPDATE},
	}
	var (
		isMarked    = nft.Flag(ct(expr.CtKeyMARK), OutsideMark, true)
		fromOutside = nft.OtherLink(expr.MetaKeyIIFNAME, o.Bridge, o.Tunnels)
		toOutside   = nft.OtherLink(expr.MetaKeyOIFNAME, o.Bridge, o.Tunnels)
		fromTasks   = nft.InNetwork(nft.Source, o.Tasks, expr.CmpOpEq)
		fromLocal   = isLocal(expr.Fib{FlagSADDR: true}, expr.CmpOpEq)
		drop        = verdict(expr.VerdictDrop, "")
		done        = verdict(expr.VerdictReturn, "")
		fromMachine = nft.InNetwork(nft.Source, o.Subnet, expr.CmpOpNeq)
	)
	for _, own := range o.Own {
		fromMachine = append(fromMachine, nft.InNetwork(nft.Source, own, expr.CmpOpNeq)...)
	}

	arriving := chain("outsiders-arriving")
	arriving.hook(nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest-20)
	unwelcome := fromOutside
	if o.DirectAccess {
		unwelcome = slices.Concat(fromOutside, fromTasks) // the DNS server knows tasks by their addresses
	}
	for _, own := range o.Own {
		notOnThatLink := isLocal(expr.Fib{FlagDADDR: true, FlagIIF: true}, expr.CmpOpNeq)
		arriving.add(unwelcome, nft.InNetwork(nft.Destination, own, expr.CmpOpEq), notOnThatLink, drop)
		// The kernel drops these packets, so that there will be no second one.
		arriving.add(fromOutside, nft.InNetwork(nft.Source, own, expr.CmpOpEq), remember)
	}

	// A task never sees an outsider at the address of a task.
	leaving := chain("outsiders-leaving")
	leaving.hook(nftables.ChainTypeNAT, nftables.ChainHookPostrouting, *nftables.ChainPriorityNATSource-20)
	for _, link := range o.links() {
		toCluster := onLink(expr.MetaKeyOIFNAME, link, expr.CmpOpEq)
		leaving.add(isMarked, fromTasks, toCluster, redirected(true), []expr.Any{&expr.Masq{}})
		leaving.add(isMarked, fromTasks, toCluster, drop)
	}

	// An outsider must not get the answers to a task by using its address and port first.
	marked := chain("outsiders-marked")
	marked.add(nft.Interface(expr.MetaKeyIIFNAME, o.Bridge, expr.CmpOpEq), redirected(false), markConnection(0), done)
	marked.add(markPacket(OutsideMark))

	// A connection that is older than connection tracking shows up in its middle.
	resumed := chain("outsiders-resumed")
	for _, network := range []netip.Prefix{o.Tasks, o.Services} {
		from := nft.InNetwork(nft.Source, network, expr.CmpOpEq)
		to := nft.InNetwork(nft.Destination, network, expr.CmpOpEq)
		arriving.add(fromOutside, from, markConnection(OutsideMark), markPacket(OutsideMark))
		leaving.add(to, toOutside, fromMachine, redirected(false), markConnection(OutsideMark))
		marked.add(fromOutside, from, remember)
		resumed.add(withoutSYN(), to, fromMachine, fromLocal, redirected(false), markConnection(OutsideMark))
	}

	in := chain("outsiders-in")
	in.hook(nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityMangle+5)
	in.add(isMarked, verdict(expr.VerdictJump, marked.Name))

	out := chain("outsiders-out")
	out.hook(nftables.ChainTypeRoute, nftables.ChainHookOutput, *nftables.ChainPriorityMangle+5)
	out.add(nft.Flag(ct(expr.CtKeySTATE), expr.CtStateBitNEW, true), verdict(expr.VerdictJump, resumed.Name))
	out.add(isMarked, markPacket(OutsideMark))

	return []ruleChain{arriving, leaving, marked, resumed, in, out}
}

// links returns the names of the cluster's links, as the kernel compares them.
func (o Outsiders) links() [][]byte {
	return append(namePrefixes(o.Tunnels), nft.InterfaceName(o.Bridge))
}

// ruleChain is a chain with its rules.
type ruleChain struct {
	*nftables.Chain
	rules [][]expr.Any
}

func (c *ruleChain) hook(kind nftables.ChainType, hook *nftables.ChainHook, priority nftables.ChainPriority) {
	c.Type, c.Hooknum, c.Priority = kind, hook, &priority
}

func (c *ruleChain) add(parts ...[]expr.Any) { c.rules = append(c.rules, slices.Concat(parts...)) }

func (c *ruleChain) isInstalled(kernel *nftables.Conn) bool {
	have, err := kernel.GetRules(c.Table, c.Chain)
	return err == nil && slices.EqualFunc(have, c.rules, func(r *nftables.Rule, want []expr.Any) bool {
		return slices.Equal(r.UserData, tagOf(want))
	})
}

// replace adds the chain and its rules to a transaction.
func (c *ruleChain) replace(kernel *nftables.Conn) {
	kernel.FlushChain(kernel.AddChain(c.Chain))
	for _, r := range c.rules {
		kernel.AddRule(&nftables.Rule{Table: c.Table, Chain: c.Chain, Exprs: r, UserData: tagOf(r)})
	}
}

// tagOf returns user data that identifies a rule. It is no comment, so nft neither shows nor saves it.
func tagOf(rule []expr.Any) []byte {
	sum := sha256.New()
	for _, e := range rule {
		sum.Write(fmt.Appendf(nil, "%#v", e))
	}
	return userdata.Append(nil, 'w', sum.Sum(nil)[:6])
}

func onLink(key expr.MetaKey, name []byte, op expr.CmpOp) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: op, Register: 1, Data: name}}
}

func ct(key expr.CtKey) expr.Any { return &expr.Ct{Key: key, Register: 1} }

func verdict(kind expr.VerdictKind, chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: kind, Chain: chain}}
}

func redirected(is bool) []expr.Any {
	const dstNAT = 1 << 5 // IPS_DST_NAT
	return nft.Flag(ct(expr.CtKeySTATUS), dstNAT, is)
}

func isLocal(lookup expr.Fib, op expr.CmpOp) []expr.Any {
	lookup.Register, lookup.ResultADDRTYPE = 1, true
	return []expr.Any{&lookup, &expr.Cmp{Op: op, Register: 1, Data: native(unix.RTN_LOCAL)}}
}

func withoutSYN() []expr.Any {
	const flags, syn = 13, 2
	return append(nft.Protocol(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{syn}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{0}})
}

func markConnection(bit uint32) []expr.Any {
	return []expr.Any{ct(expr.CtKeyMARK), withBit(bit), &expr.Ct{Key: expr.CtKeyMARK, Register: 1, SourceRegister: true}}
}

// markPacket replaces OutsideMark in the mark of a packet.
func markPacket(bit uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1},
		withBit(bit),
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1, SourceRegister: true},
	}
}

// withBit replaces our bit of a mark, and leaves those of other programs.
func withBit(bit uint32) expr.Any {
	return &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: native(^uint32(OutsideMark)), Xor: native(bit)}
}

func native(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }
