package nftables

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

var (
	ipv6Table       = &nftables.Table{Family: nftables.TableFamilyIPv6, Name: TableName + "-ipv6"}
	ipv6BridgeTable = &nftables.Table{Family: nftables.TableFamilyBridge, Name: TableName + "-ipv6"}
)

// EgressIPv6 lets tasks open IPv6 connections to other machines, but not to each other.
type EgressIPv6 struct {
	Tasks     netip.Prefix // of whole bytes
	Bridge    string
	OnlyTasks bool // the machine forwards nothing else
}

// Apply sets the rules, and accepts the bridge where ip6tables drops by default.
func (e EgressIPv6) Apply() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if err := e.install(c); err != nil {
		return fmt.Errorf("set rules for IPv6: %w", err)
	}
	return acceptIn(c, nftables.TableFamilyIPv6, "FORWARD", forwardRules(e.Bridge))
}

func (e EgressIPv6) install(c *nftables.Conn) error {
	chains, comment := e.chains(), "outbound "+e.Tasks.String()
	differs := func(chain ruleChain) bool {
		have, err := c.GetRules(chain.Table, chain.Chain)
		isOther := func(r *nftables.Rule) bool { return commentOf(r) != comment }
		return err != nil || len(have) != len(chain.rules) || slices.ContainsFunc(have, isOther)
	}
	if !slices.ContainsFunc(chains, differs) {
		return nil
	}
	data := userdata.AppendString(nil, userdata.TypeComment, comment)
	for _, chain := range chains {
		c.AddTable(chain.Table)
		c.AddChain(chain.Chain)
		c.FlushChain(chain.Chain)
		for _, r := range chain.rules {
			c.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain.Chain, Exprs: r, UserData: data})
		}
	}
	return c.Flush()
}

func (e EgressIPv6) chains() []ruleChain {
	const sourceOffset, portUnreachable = 8, 4
	join := slices.Concat[[]expr.Any]
	equals := func(load expr.Any, data []byte) []expr.Any {
		return []expr.Any{load, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data}}
	}
	prefix := e.Tasks.Addr().AsSlice()[:e.Tasks.Bits()/8]
	var (
		pass       = []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
		drop       = []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
		refuse     = []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: portUnreachable}}
		fromBridge = nft.Interface(expr.MetaKeyIIFNAME, e.Bridge, expr.CmpOpEq)
		toBridge   = nft.Interface(expr.MetaKeyOIFNAME, e.Bridge, expr.CmpOpEq)
		isIPv6     = nft.EtherType(unix.ETH_P_IPV6)
		state      = &expr.Ct{Key: expr.CtKeySTATE, Register: 1}
		fromTask   = equals(&expr.Payload{
			DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: sourceOffset, Len: uint32(len(prefix)),
		}, prefix)
	)
	routed := [][]expr.Any{
		join(fromBridge, toBridge, refuse),
		join(fromBridge, fromTask, nft.Flag(state, expr.CtStateBitINVALID, false), pass),
		join(fromBridge, drop), // it would leave without NAT
		join(toBridge, nft.Flag(state, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED, true), pass),
		join(toBridge, drop),
	}
	if e.OnlyTasks {
		routed = append(routed, join(nft.IsOutside(), pass), drop)
	}
	forward := func(t *nftables.Table, name string, priority nftables.ChainPriority, rules ...[]expr.Any) ruleChain {
		return ruleChain{&nftables.Chain{
			Table: t, Name: name, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookForward, Priority: &priority,
		}, rules}
	}
	return []ruleChain{
		forward(ipv6Table, "routed", 0, routed...),
		// br_netfilter shows that chain what other bridges merely switch. The mark tells those packets apart.
		forward(ipv6BridgeTable, "switching", -10, nft.DropIPv6BetweenTasks(), join(isIPv6, markPacket(nft.OutsideMark))),
		forward(ipv6BridgeTable, "switched", 10, join(isIPv6, markPacket(0))),
		{&nftables.Chain{
			Table: ipv6Table, Name: egressChain, Type: nftables.ChainTypeNAT,
			Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource,
		}, [][]expr.Any{join(fromTask, []expr.Any{&expr.Masq{}})}},
	}
}

// RemoveIPv6 deletes the rules of EgressIPv6. It is no error if there are none.
func RemoveIPv6() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if err := removeForward(c, nftables.TableFamilyIPv6); err != nil {
		return err
	}
	for _, table := range []*nftables.Table{ipv6Table, ipv6BridgeTable} {
		c.DelTable(table)
		if err := c.Flush(); err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("delete table %s: %w", table.Name, err)
		}
	}
	return nil
}
