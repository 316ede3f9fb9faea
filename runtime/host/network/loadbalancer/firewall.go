package loadbalancer

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// A redirected packet is forwarded, and misses the rules for the machine's own programs. So the first packet of a
// connection from outside is only tagged, and goes the way of one for such a program. If it gets past all input chains,
// it reenters with another tag, and is redirected then.

// asking is how the rules find out what the machine's firewall admits.
type asking int

const (
	askAlways asking = iota
	// askRarely remembers for a moment who has passed. It is for a machine without a firewall, which may get one while
	// warren does not run.
	askRarely
	askNever  // all ports are open
	cannotAsk // only those that bypass the firewall are open
)

// gate has the published ports of a scope, by what other machines need to reach them. One that is in neither set is
// closed, so a packet that meets a change cannot slip through.
type gate struct {
	scope              *scope
	obeying, bypassing *nftables.Set
	asking, admitted   nft.Tag
}

var (
	onePortGate   = newGate(onePort, nft.AskingAtOne, nft.AdmittedAtOne, nftables.TypeIPAddr)
	publishedGate = newGate(published, nft.AskingAtAny, nft.AdmittedAtAny)
	gates         = []*gate{onePortGate, publishedGate}

	// passedSet has the clients that have just passed, with the address and port. The kernel fills it. An element outlasts
	// the second after which TCP tries again, in case that the packet could not reenter.
	passedSet = &nftables.Set{Table: table, Name: "passed", Concatenation: true, Dynamic: true, HasTimeout: true,
		Timeout: 1500 * time.Millisecond, Size: 1 << 16,
		KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeIPAddr, nftables.TypeInetProto, nftables.TypeInetService)}

	// beforeTags precedes the chains that would replace the tag. The owner's port forwards have seen the packet already.
	beforeTags = nftables.ChainPriorityRef(*nftables.ChainPriorityNATDest - 10)
	// lastInput precedes only the kernel's own hook that records a connection.
	lastInput = nftables.ChainPriorityRef(math.MaxInt32 - 1)
)

func newGate(s *scope, asking, admitted nft.Tag, key ...nftables.SetDatatype) *gate {
	key = append(key, nftables.TypeInetProto, nftables.TypeInetService)
	return &gate{s, newSet(s.name+"-obeying", key...), newSet(s.name+"-bypassing", key...), asking, admitted}
}

// gateSet returns the set that lists a frontend for other machines, or nil.
func (f frontend) gateSet(w pool) *nftables.Set {
	g := onePortGate
	if f.scope() == published {
		g = publishedGate
	}
	switch {
	case !w.published:
		return nil
	case w.bypasses:
		return g.bypassing
	}
	return g.obeying
}

func (g *gate) chainName() string { return g.scope.name + "-gate" }

// firewallChains returns each chain before those that it uses.
func (p networkConfig) firewallChains() []chain {
	admit := p.admitChain()
	input := baseChain("input", nftables.ChainTypeFilter, nftables.ChainHookInput, lastInput,
		slices.Insert(refusals(), 0, join(nft.IsAskingOrAdmitted(), gotoChain(admit.Name)))...)
	again := baseChain("reentering", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, beforeTags)
	var all []chain
	for _, g := range gates {
		again.rules = append(again.rules, join(g.admitted.Match(equal), gotoChain(g.scope.name)))
		all = append(all, regularChain(g.chainName(), g.rules(p.asking)...))
	}
	return append(all, input, admit, again)
}

// rules redirect a connection, or leave its packet to the input chains.
func (g *gate) rules(how asking) [][]expr.Any {
	front, _ := g.scope.load()
	enter := gotoChain(g.scope.name)
	bypass, obeys := join(front, inSet(g.bypassing), enter), join(front, inSet(g.obeying))
	ask := join(obeys, g.asking.Set(), acceptVerdict())
	return map[asking][][]expr.Any{
		askAlways: {bypass, ask},
		askRarely: {bypass, join(loadPassage(), inSet(passedSet), enter), ask},
		askNever:  {enter},
		cannotAsk: {bypass, join(obeys, acceptVerdict())}, // or a port at all addresses could stand in
	}[how]
}

// admitChain sees the tagged packets that all input chains have accepted. It also drops a copy that was not redirected,
// as when its link is too new or the kernel too old. The machine would refuse that client, which now tries again.
func (p networkConfig) admitChain() chain {
	admit := regularChain("admit",
		join(nft.Interface(expr.MetaKeyIIFNAME, "lo", equal), dropVerdict()),
		join(isDNAT(), returnVerdict()))
	if p.asking == askRarely {
		admit.rules = append(admit.rules, join(loadPassage(), addToSet(passedSet)))
	}
	if p.asking == askRarely || p.asking == askAlways {
		for _, g := range gates {
			admit.rules = append(admit.rules, join(g.asking.Match(equal), isAlive(), g.admitted.Set(), copyToLoopback(), dropVerdict()))
		}
	}
	admit.rules = append(admit.rules, dropVerdict())
	return admit
}

// loadPassage loads the key of passedSet.
func loadPassage() []expr.Any {
	return []expr.Any{nft.Address(fromAddress, reg0), nft.Address(toAddress, reg1),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg1 + 1}, port(reg1 + 2)}
}

// isAlive ends the loop of a packet whose tag another program replaces. Each copy has a shorter time to live.
func isAlive() []expr.Any {
	const ttl = 8
	return []expr.Any{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: ttl, Len: 1},
		&expr.Cmp{Op: notEqual, Register: 1, Data: []byte{0}}}
}

func copyToLoopback() []expr.Any {
	return []expr.Any{&expr.Immediate{Register: 1, Data: localhost.Addr().AsSlice()}, &expr.Dup{RegAddr: 1}}
}

func acceptVerdict() []expr.Any { return []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}} }

// chooseAsking examines the machine. The caller holds mu.
func (b *Balancer) chooseAsking() asking {
	if b.Bypass == host.BypassAll {
		return askNever
	}
	// A firewall that reloads is gone for a moment.
	b.hadFirewall = b.hadFirewall || b.HasFirewall == nil || b.HasFirewall()
	b.canCopy = b.canCopy || canCopy(b.kernel)
	if b.obstacle = nft.CheckReentry(); !b.canCopy {
		b.obstacle = errors.New("the kernel lacks nft_dup_ipv4")
	}
	switch {
	case b.obstacle == nil && b.hadFirewall:
		return askAlways
	case b.obstacle == nil:
		return askRarely
	case b.hadFirewall:
		return cannotAsk
	}
	return askNever
}

// canCopy reports whether the kernel has the expression dup. It tries that only if no installed rule shows it.
func canCopy(c *nftables.Conn) bool {
	without := networkConfig{asking: askNever}.admitChain()
	if have, err := c.GetRules(table, &without.Chain); err == nil && len(have) > len(without.rules) {
		return true
	}
	return check([]feature{{"nft_dup_ipv4", nftables.ChainHookInput, nftables.ChainTypeFilter, copyToLoopback()}}) == nil
}

// RecheckFirewall calls Resync if the rules no longer fit the machine, as when it has got a firewall.
func (b *Balancer) RecheckFirewall() {
	b.mu.Lock()
	isSettled := b.installed == nil || b.networks.asking == askAlways
	isOutdated := !isSettled && b.chooseAsking() != b.networks.asking
	if isOutdated {
		b.installed = nil
	}
	b.mu.Unlock()
	if isOutdated && b.Resync != nil {
		b.Resync()
	}
}

// CannotAsk returns why the ports that obey the firewall are all closed to other machines, or nil.
func (b *Balancer) CannotAsk() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.networks.asking != cannotAsk {
		return nil
	}
	return b.obstacle
}
