package firewall

import (
	"net/netip"
	"slices"
	"strings"
)

// hook is where a filter sees packets, as iptables calls it.
type hook string

const (
	input   hook = "INPUT"
	forward hook = "FORWARD"
	output  hook = "OUTPUT"
	// prerouting stands for NAT chains. Their packets are addressed to the machine, and a redirection counts as a drop.
	prerouting hook = "PREROUTING"
)

// packet is a sample of IPv4. Addresses and ports that are zero may be any.
type packet struct {
	hook              hook
	in, out           string // links; "": none
	from, to          netip.Addr
	protocol          byte
	port              int // of the destination
	established, dnat bool
	untracked         bool
}

// sourcePort is an ephemeral port, unless the packet answers a port that may be any.
func (p *packet) sourcePort() int {
	if p.port == 0 {
		return 0
	}
	return 49152
}

// truth is whether a rule matches. The conjunction of two is their minimum.
type truth int

const (
	no truth = iota
	maybe
	yes
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

func (t truth) invertedIf(invert bool) truth {
	if invert {
		return yes - t
	}
	return t
}

// inRange reports whether a port is in a range.
func inRange(port, low, high int) truth {
	if port == 0 && (low > 0 || high < 65535) {
		return maybe
	}
	return truthOf(low <= port && port <= high)
}

// action is what a rule does with a packet that matches.
type action int

const (
	proceed action = iota
	accept
	drop
	leave // the chain
	jump
	goTo
)

type verdict struct {
	action action
	chain  string
}

// rule returns whether it matches a packet, and what it does then.
type rule func(*packet) (truth, verdict)

// program is the kind of program that manages a filter.
type program string

const (
	plainNftables  program = "nftables"
	plainIptables  program = "iptables"
	legacyIptables program = "iptables-legacy"
	ufw            program = "ufw"
	firewalld      program = "firewalld"
)

// filter is a base chain.
type filter struct {
	program             program
	family, table, name string
	hook                hook
	policyDrop          bool
	rules               func(chain string) []rule // of the same table
	// opened means that Warren adds its rules to this chain. comments are those of the rules that it has added.
	opened   bool
	comments []string
	place    int // the index at which it adds them
	// handles identify the rules of a chain of nftables.
	handles []uint64
}

func (f *filter) String() string {
	switch f.program {
	case plainNftables:
		return "the nftables chain " + f.family + " " + f.table + " " + f.name
	case plainIptables, legacyIptables:
		return "the " + string(f.program) + " chain " + f.name
	}
	return string(f.program)
}

// willOpen reports whether Warren has yet to add its rules for a link.
func (f *filter) willOpen(link string) bool {
	return f.opened && link != "" && !slices.ContainsFunc(f.comments, func(c string) bool { return strings.Contains(c, link) })
}

// dropsAt returns the index of the rule by which a packet is dropped for certain, the number of rules if that takes the
// policy, or -1 if the packet may pass.
func (f *filter) dropsAt(p *packet) int {
	got := f.follow(f.name, p, map[string]outcomes{})
	if got.accepted || got.returned && !f.policyDrop {
		return -1
	}
	return got.last
}

// outcomes are what may become of a packet in a chain, besides being dropped.
type outcomes struct {
	accepted, returned bool
	last               int // the index of the rule that it does not get past, or the number of rules
}

func (f *filter) follow(chain string, p *packet, known map[string]outcomes) (out outcomes) {
	if out, ok := known[chain]; ok {
		return out
	}
	known[chain] = outcomes{accepted: true} // chains that are read while they change may form a loop
	defer func() { known[chain] = out }()
	for i, r := range f.rules(chain) {
		matches, v := r(p)
		if matches == no {
			continue
		}
		ends := v.action != proceed
		switch v.action {
		case accept:
			return outcomes{accepted: true}
		case leave:
			out.returned = true
		case jump, goTo:
			there := f.follow(v.chain, p, known)
			if there.accepted {
				return there
			}
			out.returned = out.returned || there.returned && v.action == goTo
			ends = v.action == goTo || !there.returned
		case proceed, drop:
		}
		if ends && matches == yes {
			out.last = i
			return out
		}
	}
	return outcomes{returned: true, last: len(f.rules(chain))}
}
