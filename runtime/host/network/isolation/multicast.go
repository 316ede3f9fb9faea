package isolation

import (
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// ports are the links of this node's tasks on the bridge. A multicast or broadcast does not name its receivers, so the
// bridge decides about each copy by its two ports.
type ports struct {
	byNetwork map[string][]string
	apart     []string // not on the default network
}

// linksOf leaves out the tasks that name no network, whose starts change no rule.
func (g *Guard) linksOf(members map[netip.Addr]string) map[netip.Addr]string {
	if g.Links == nil || len(members) == 0 {
		return nil
	}
	links := g.Links()
	maps.DeleteFunc(links, func(address netip.Addr, _ string) bool { return members[address] == "" })
	return links
}

func (w policy) ports() ports {
	out := ports{byNetwork: map[string][]string{}}
	for address, link := range w.links {
		networks := w.groups[w.members[address]]
		for _, n := range networks {
			out.byNetwork[n] = append(out.byNetwork[n], link)
		}
		if !slices.Contains(networks, v1.DefaultNetwork) {
			out.apart = append(out.apart, link)
		}
	}
	return out
}

func portSet(name string) *nftables.Set {
	// Without the byte order, nft lists empty names.
	return &nftables.Set{
		Table: bridgeTable, Name: name, KeyType: nftables.TypeIFName, KeyByteOrder: binaryutil.NativeEndian,
	}
}

func apartPorts() *nftables.Set                 { return portSet("apart") }
func networkPorts(network string) *nftables.Set { return portSet("on-" + network) }

// sharedChain has a rule for each network, which accepts what passes between two of its ports.
func sharedChain() *nftables.Chain { return &nftables.Chain{Name: "shared", Table: bridgeTable} }

func portIn(key expr.MetaKey, set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Lookup{SourceRegister: 1, SetName: set.Name}}
}

// isMulticast matches the frames that the bridge copies to all ports, which include broadcasts, or all others.
func isMulticast(is bool) []expr.Any {
	groupBit, none := []byte{1, 0, 0, 0, 0, 0}, make([]byte, 6)
	want := none
	if is {
		want = groupBit
	}
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: 0, Len: 6},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 6, Mask: groupBit, Xor: none},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: want},
	}
}

// filterMulticast drops the copies for tasks that share no network with the sender.
func filterMulticast(c *nftables.Conn) error {
	if err := c.AddSet(apartPorts(), nil); err != nil {
		return err
	}
	shared := c.AddChain(sharedChain())
	chain := c.AddChain(&nftables.Chain{
		Name: "copies", Table: bridgeTable, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityRef(-10),
	})
	isIPv4 := nft.EtherType(unix.ETH_P_IP)
	drop := []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	addRules(c, chain,
		append(isMulticast(false), pass),
		[]expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: shared.Name}},
		slices.Concat(isIPv4, portIn(expr.MetaKeyIIFNAME, apartPorts()), drop),
		slices.Concat(isIPv4, portIn(expr.MetaKeyOIFNAME, apartPorts()), drop),
	)
	return nil
}

// queueChanges changes what differs from old. The start of a task deletes nothing, which would make it wait.
func (p ports) queueChanges(c *nftables.Conn, old ports) error {
	rewritesRules := false
	for network := range old.byNetwork {
		if p.byNetwork[network] != nil {
			continue
		}
		if !rewritesRules {
			c.FlushChain(sharedChain())
			rewritesRules = true
		}
		c.DelSet(networkPorts(network))
	}
	err := changePorts(c, apartPorts(), old.apart, p.apart)
	for network, links := range p.byNetwork {
		set := networkPorts(network)
		isNew := old.byNetwork[network] == nil
		if isNew {
			err = errors.Join(err, c.AddSet(set, nil))
		}
		if isNew || rewritesRules {
			within := slices.Concat(portIn(expr.MetaKeyIIFNAME, set), portIn(expr.MetaKeyOIFNAME, set))
			addRules(c, sharedChain(), append(within, &expr.Verdict{Kind: expr.VerdictAccept}))
		}
		err = errors.Join(err, changePorts(c, set, old.byNetwork[network], links))
	}
	return err
}

func changePorts(c *nftables.Conn, set *nftables.Set, was, is []string) error {
	missing := func(all, others []string) (out []nftables.SetElement) {
		for _, link := range all {
			if !slices.Contains(others, link) {
				out = append(out, nftables.SetElement{Key: nft.InterfaceName(link)})
			}
		}
		return out
	}
	return errors.Join(
		nft.Change(c.SetDeleteElements, set, missing(was, is)),
		nft.Change(c.SetAddElements, set, missing(is, was)),
	)
}

// passBroadcasts is for machines on which bridged packets pass the rules for forwarding, too, as with Docker. The
// broadcast address of the subnet would look like a task on the default network.
func passBroadcasts() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: native(unix.RTN_BROADCAST)},
		pass,
	}
}
