package fencerules

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network/nftables/nft"
	"warren.io/warren/runtime/policy/fence"
)

// NameSetPrefix begins the names of the sets to which the DNS server adds addresses.
const NameSetPrefix = "name-"

// addressLife is how long the address of a name stays allowed without a packet to it. The time to live of the record
// would be too short: connections last longer, and many programs look a name up only once.
const addressLife = 24 * time.Hour

// nameSet has the addresses that the name of a rule has resolved to. Tasks share none, since they can choose their servers.
func nameSet(at netip.Addr, name string, f family) *nftables.Set {
	sum := sha256.Sum256([]byte(name))
	s := newSet(ipTable, fmt.Sprintf("%s%s-%x-%s", NameSetPrefix, at, sum[:8], f.name), f.address)
	s.Dynamic, s.HasTimeout, s.Timeout = true, true, addressLife
	return s
}

// refusedSet counts the refused packets of TCP and UDP by port, or those of the other protocols.
func refusedSet(at netip.Addr, f family, hasPorts bool) *nftables.Set {
	s := newSet(ipTable, fmt.Sprintf("refused-%s-%s", at, f.name), f.address, nftables.TypeInetProto)
	if hasPorts {
		s = newSet(ipTable, fmt.Sprintf("refused-ports-%s-%s", at, f.name), f.address, nftables.TypeInetProto, nftables.TypeInetService)
	}
	s.Dynamic, s.HasTimeout, s.Timeout, s.Size = true, true, fence.RefusalMemory, fence.MaxRefusals
	return s
}

func (n Network) setsOf(at netip.Addr, task Task) (sets []*nftables.Set) {
	if task.ID == "" {
		return nil
	}
	for _, f := range n.families() {
		sets = append(sets, refusedSet(at, f, true), refusedSet(at, f, false))
		for _, name := range task.Fence.Names() {
			sets = append(sets, nameSet(at, name, f))
		}
	}
	return sets
}

// taskChains are the chains of one task.
type taskChains struct{ decide, closed, count *nftables.Chain }

func chainsOf(at netip.Addr) taskChains {
	named := func(job string) *nftables.Chain {
		return &nftables.Chain{Table: ipTable, Name: job + "-" + at.String()}
	}
	return taskChains{named("task"), named("closed"), named("count")}
}

func (c taskChains) all() []*nftables.Chain { return []*nftables.Chain{c.decide, c.closed, c.count} }

// replaceTask queues the change from one task at an address to another. Either may be the zero value.
func (n Network) replaceTask(c *nftables.Conn, at netip.Addr, old, task Task) (err error) {
	chains, isSuccessor := chainsOf(at), old.ID != task.ID
	sets := n.setsOf(at, task)
	if old.ID != "" {
		for _, chain := range chains.all() {
			c.FlushChain(chain)
		}
	}
	for _, s := range n.setsOf(at, old) {
		if isSuccessor || !slices.ContainsFunc(sets, func(kept *nftables.Set) bool { return kept.Name == s.Name }) {
			c.DelSet(s)
		}
	}
	if old.ID != "" && isSuccessor {
		err = n.changeElements(c.SetDeleteElements, at, old.Link, nil)
	}
	if task.ID == "" {
		for _, chain := range chains.all() {
			c.DelChain(chain)
		}
		return err
	}
	for _, chain := range chains.all() {
		c.AddChain(chain)
	}
	err = errors.Join(err, addSets(c, sets))
	if !isSuccessor && onlyReports(old) != onlyReports(task) { // packets that have passed must not count as refused
		for _, f := range n.families() {
			c.FlushSet(refusedSet(at, f, true))
			c.FlushSet(refusedSet(at, f, false))
		}
	}
	addRules(c, chains.count, n.countRules(at)...)
	addRules(c, chains.closed, jump(chains.count.Name), goTo(refuseChain))
	addRules(c, chains.decide, n.decideRules(at, task.Fence)...)
	if isSuccessor {
		err = errors.Join(err, n.changeElements(c.SetAddElements, at, task.Link, &expr.Verdict{Kind: expr.VerdictGoto, Chain: chains.decide.Name}))
	}
	return err
}

func onlyReports(task Task) bool {
	return task.Fence.Egress != nil && task.Fence.Egress.Mode == v1.EgressReport
}

// changeElements adds or deletes the elements by which the shared rules know a task.
func (n Network) changeElements(change func(*nftables.Set, []nftables.SetElement) error, at netip.Addr, link string, to *expr.Verdict) error {
	err := change(linksSet(), []nftables.SetElement{{Key: nft.InterfaceName(link)}})
	for _, f := range n.families() {
		source := n.sourceOf(at, f)
		err = errors.Join(err, change(sourcesSet(f), []nftables.SetElement{{Key: append(nft.InterfaceName(link), source...)}}),
			change(chainsMap(f), []nftables.SetElement{{Key: source, VerdictData: to}}))
	}
	return err
}

// decideRules have the order of fence.Fence.Check.
func (n Network) decideRules(at netip.Addr, f fence.Fence) (rules []rule) {
	chains := chainsOf(at)
	for _, closed := range f.Closed {
		rules = append(rules, join(to(closed), goTo(chains.closed.Name)))
	}
	if f.Egress == nil {
		return rules
	}
	for _, r := range f.Rules() {
		for _, version := range n.families() {
			rules = append(rules, allowRules(at, r, version)...)
		}
	}
	if f.Egress.Mode == v1.EgressReport {
		return append(rules, goTo(chains.count.Name))
	}
	return append(rules, goTo(chains.closed.Name))
}

func allowRules(at netip.Addr, r fence.Rule, f family) (rules []rule) {
	var match, renew rule
	switch {
	case r.Name != "":
		addresses := nameSet(at, r.Name, f)
		match = join(f.matches(), rule{f.load(f.destination, first), inSet(addresses)})
		renew = rule{f.load(f.destination, first), &expr.Dynset{SrcRegKey: first, SetName: addresses.Name, Operation: unix.NFT_DYNSET_OP_UPDATE}}
	case r.Range.IsValid() && familyOf(r.Range.Addr()).number == f.number:
		match = to(r.Range)
		for _, except := range r.Except {
			match = join(match, compareDestination(except, expr.CmpOpNeq))
		}
	default:
		return nil
	}
	if len(r.Ports) == 0 {
		return []rule{join(match, renew, accept)}
	}
	for _, ports := range r.Ports {
		rules = append(rules, join(match, f.toPorts(ports), renew, accept))
	}
	return rules
}

// countRules have no verdict, since a rule ends early if its set is full.
func (n Network) countRules(at netip.Addr) (rules []rule) {
	for _, f := range n.families() {
		next := first + f.address.Bytes/4
		key := rule{f.load(f.destination, first), &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: next}}
		count := func(hasPorts bool) expr.Any {
			name := refusedSet(at, f, hasPorts).Name
			return &expr.Dynset{SrcRegKey: first, SetName: name, Operation: unix.NFT_DYNSET_OP_UPDATE, Exprs: []expr.Any{&expr.Counter{}}}
		}
		hasNoPorts := f.matches()
		for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
			rules = append(rules, join(f.matches(), nft.Protocol(protocol), key, rule{loadPort(next + 1), count(true)}))
			hasNoPorts = append(hasNoPorts, &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: first},
				&expr.Cmp{Op: expr.CmpOpNeq, Register: first, Data: []byte{protocol}})
		}
		rules = append(rules, join(hasNoPorts, key, rule{count(false)}))
	}
	return rules
}
