package nftables

import (
	"slices"
	"strings"
)

// This file reads the chains of both kinds of iptables, and decides where Warren's accept rules belong in them.
//
// In FORWARD, those rules replace only the default. They follow every rule that may forbid some packets, so the owner's
// rules hold as they would with the policy ACCEPT.

// commentPrefix begins the comments of Warren's rules.
const commentPrefix = "warren: "

// effect is what a rule means for the place of Warren's rules.
type effect int

const (
	mayForbid       effect = iota // also any rule that is not understood
	permits                       // accepts or adjusts some packets
	passive                       // only logs or counts, or is Warren's
	rejectsProtocol               // rejects all packets of one protocol
	dropsAll
)

// chainRule is the outline of a rule.
type chainRule struct {
	target     string // ACCEPT, LOG, the name of a chain, and so on; "" if it has none, or one that is not understood
	jumps      bool   // the target is a chain
	byProtocol bool
	selective  bool // it matches by something other than the protocol
	ours       bool
}

// legacyTable returns the rules of a chain, or none if there is no such chain.
type legacyTable func(chain string) []chainRule

// place returns the index in a chain at which Warren's rules have to begin.
func (t legacyTable) place(name string, chain []chainRule) int {
	// The rules in INPUT admit only Warren's own traffic on its own links. A rule like "ufw deny 53" is not meant for
	// that, and does not stop Docker's DNS either. So they begin at the top, and stay behind what is inserted later.
	if name == "INPUT" {
		return max(0, slices.IndexFunc(chain, func(r chainRule) bool { return r.ours }))
	}
	return t.placeAtDefault(t.withoutDeadRules(chain))
}

// hasDefault reports whether a chain has a rule that drops or rejects all packets that reach it.
func (t legacyTable) hasDefault(chain []chainRule) bool {
	return slices.ContainsFunc(chain, func(r chainRule) bool { return t.effectOf(r) == dropsAll })
}

// withoutDeadRules ends a chain at its first rule that drops all packets: programs like ufw append their jumps behind
// the REJECT with which RHEL ends it. If a ban follows, the chain stays whole, since Warren must not overtake that.
func (t legacyTable) withoutDeadRules(chain []chainRule) []chainRule {
	end := 1 + slices.IndexFunc(chain, func(r chainRule) bool { return t.effectOf(r) == dropsAll })
	isBan := func(r chainRule) bool { return t.effectOf(r) != dropsAll && !t.isHarmless(r, maxJumps) }
	if end == 0 || slices.ContainsFunc(chain[end:], isBan) {
		return chain
	}
	return chain[:end]
}

// maxJumps limits the depth of a search, since chains that are read while they change may form a loop.
const maxJumps = 8

// isHarmless reports whether a rule forbids nothing, not even in the chains below it.
func (t legacyTable) isHarmless(r chainRule, jumpsLeft int) bool {
	if !r.jumps || jumpsLeft == 0 {
		return r.effect() == permits || r.effect() == passive
	}
	return !slices.ContainsFunc(t(r.target), func(inner chainRule) bool {
		return inner.target != "RETURN" && !t.isHarmless(inner, jumpsLeft-1)
	})
}

// placeAtDefault returns the index at which the default of a chain begins.
func (t legacyTable) placeAtDefault(chain []chainRule) int {
	place := len(chain)
	atDefault, beforeDrop := true, false // what follows the rule at hand
	for i, r := range slices.Backward(chain) {
		switch t.effectOf(r) {
		case mayForbid:
			return place
		case dropsAll:
			atDefault, beforeDrop = true, true
		case rejectsProtocol: // just before a rule for all packets, it only chooses the form of the refusal
			if !beforeDrop {
				return place
			}
		case permits:
			atDefault, beforeDrop = false, false
		case passive: // a log just before the default would list our packets as dropped
		}
		if atDefault {
			place = i
		}
	}
	return place
}

func (t legacyTable) effectOf(r chainRule) effect { return t.effectWithin(r, maxJumps) }

func (t legacyTable) effectWithin(r chainRule, jumpsLeft int) effect {
	own, isForAll := r.effect(), !r.selective && !r.byProtocol
	if own != mayForbid || !isForAll || r.target == "DOCKER-USER" || jumpsLeft == 0 {
		return own
	}
	// A chain that only logs and drops is a way to write the default.
	for _, inner := range t(r.target) {
		if e := t.effectWithin(inner, jumpsLeft-1); e == dropsAll {
			return dropsAll
		} else if e != passive && e != rejectsProtocol {
			break
		}
	}
	if isDefaultOfUFW(r.target) {
		return passive
	}
	return mayForbid // even an empty chain, which may be filled while warren is not running
}

// effect does not follow jumps.
func (r chainRule) effect() effect {
	switch {
	case r.ours || slices.Contains([]string{"LOG", "NFLOG", "AUDIT"}, r.target):
		return passive
	case r.target == "ACCEPT" || r.target == "TCPMSS":
		return permits
	case r.selective:
		return mayForbid
	case r.target == "":
		return passive
	case r.target == "REJECT" && r.byProtocol:
		return rejectsProtocol
	case (r.target == "DROP" || r.target == "REJECT") && !r.byProtocol:
		return dropsAll
	}
	return mayForbid
}

// isDefaultOfUFW reports whether a chain is one of those with which ufw carries out its default policy.
func isDefaultOfUFW(chain string) bool {
	chain = strings.Replace(chain, "ufw6-", "ufw-", 1)
	return slices.ContainsFunc([]string{"ufw-after-logging-", "ufw-reject-", "ufw-track-"}, func(prefix string) bool {
		return strings.HasPrefix(chain, prefix)
	})
}

// matchesAll reports whether a module of iptables only describes or counts packets.
func matchesAll(module string) bool { return module == "comment" || module == "nfacct" }
