package kubernetes

import (
	"fmt"
	"slices"
)

// annotationAsNetwork on a NetworkPolicy accepts what a network makes of it: its pods talk with the peers that its rules
// select both ways and at all ports, and lose the other connections that are allowed only in part.
const annotationAsNetwork = "warren.io/as-network"

// asNetwork is the way on for a policy whose meaning no network has.
const asNetwork = "the annotation " + annotationAsNetwork + `: "true"`

// passage is what the policies say about connections from one workload to another.
type passage struct {
	from, to  *member
	out, in   direction      // with the rules that concern the other one
	namedBy   *networkPolicy // has a rule that selects the other one, and not everybody; may be nil
	isAllowed bool           // at some declared port
	forbidden []port
}

func passageOf(from, to *member) passage {
	x := passage{from: from, to: to}
	x.out = from.out.with(func(p peer) bool { return p.matches(to.identity) })
	x.in = to.in.with(func(p peer) bool { return p.matches(from.identity) })
	x.forbidden = slices.DeleteFunc(slices.Clone(to.listens), func(p port) bool { return x.out.allows(p) && x.in.allows(p) })
	if !x.out.allowsAny() || !x.in.allowsAny() {
		return x
	}
	x.isAllowed = len(to.listens) == 0 || len(x.forbidden) < len(to.listens)
	for _, r := range slices.Concat(x.in.with(from.identity.isNamedBy).rules, x.out.with(to.identity.isNamedBy).rules) {
		if x.namedBy == nil || r.policy.isNetwork {
			x.namedBy = r.policy
		}
	}
	return x
}

// isComplete reports whether all declared ports are allowed.
func (x passage) isComplete() bool { return x.isAllowed && len(x.forbidden) == 0 }

func (x passage) isJoined() bool { return x.namedBy != nil && x.namedBy.isNetwork }

// isNeeded reports whether the files are taken to rely on a passage.
func (x passage) isNeeded() bool {
	isOwnServer := x.from.namespace == x.to.namespace && len(x.to.listens) > 0
	return x.namedBy != nil || x.isAllowed && isOwnServer
}

// limiterOfPorts returns the end that closes undeclared ports and insists on that, or nil. Programs listen there, too.
func (x passage) limiterOfPorts() *member {
	switch {
	case !x.in.allowsAllPorts() && !x.to.isNetwork():
		return x.to
	case !x.out.allowsAllPorts() && !x.from.isNetwork():
		return x.from
	}
	return nil
}

// links returns for each two workloads whether they may share a network.
func (c *converter) links(all []*member) [][]bool {
	linked := make([][]bool, len(all))
	for i, a := range all {
		linked[i] = make([]bool, len(all))
		for j, b := range all[:i] {
			linked[i][j] = c.link(passageOf(a, b), passageOf(b, a))
			linked[j][i] = linked[i][j]
		}
	}
	return linked
}

func (c *converter) link(there, back passage) bool {
	if there.isJoined() || back.isJoined() {
		return true
	}
	if !there.isNeeded() || there.namedBy == nil && back.namedBy != nil {
		there, back = back, there
	}
	for _, x := range []passage{there, back} {
		if !x.isComplete() {
			c.refuseUneven(there, x)
			return false
		}
	}
	for _, x := range []passage{there, back} {
		if m := x.limiterOfPorts(); m != nil {
			if there.isNeeded() {
				c.refusePorts(m)
			}
			return false
		}
	}
	return true
}

// refuseUneven refuses the files if the network for a passage that they need would open a closed one.
func (c *converter) refuseUneven(wanted, closed passage) {
	limited, target := closed.from, closed.to.String()
	if !closed.in.allowsEach(closed.to.listens) {
		limited = closed.to
	}
	if closed.isAllowed {
		target = fmt.Sprintf("port %d of %s", closed.forbidden[0].number, target)
	}
	const format = "%s may connect to %s, but %s not to %s, and a network has neither direction nor ports; to %s, give this " +
		"policy " + asNetwork + "; see warrenctl help kubectl"
	switch {
	case wanted.namedBy != nil && !wanted.isAllowed:
		c.refuseOnce(wanted.namedBy, "lets %s connect to %s only at ports that are not declared, and a network has no ports; "+
			"to let the two talk freely, give this policy "+asNetwork, wanted.from, wanted.to)
	case wanted.namedBy != nil:
		c.refuseOnce(wanted.namedBy, format, wanted.from, wanted.to, closed.from, target, "let the two talk freely")
	case wanted.isNeeded() && !limited.isNetwork():
		c.refuseOnce(limited.policies[0], format, wanted.from, wanted.to, closed.from, target, "keep the two apart")
	}
}

// checkPorts refuses a workload that would join a network for many, although it admits them only at some ports.
func (c *converter) checkPorts(m *member) {
	admitted := peer.isEverybody
	if !m.isOpen() {
		admitted = func(p peer) bool { return p.isAllOf(m.identity) }
	}
	if m.isOpenInNamespace() && !m.in.with(admitted).allowsAllPorts() && !m.isNetwork() {
		c.refusePorts(m)
	}
}

func (c *converter) refusePorts(m *member) {
	c.refuseOnce(m.policies[0], "allows %s only some ports, but tasks in one network also reach those that no pod declares; "+
		"to accept that, give this policy "+asNetwork+"; see warrenctl help kubectl", m)
}

// refuseOnce keeps a policy from being refused for each two workloads, since the way on is the same.
func (c *converter) refuseOnce(p *networkPolicy, format string, args ...any) {
	if c.at = p.document; !p.isRefused {
		p.isRefused = true
		c.refuse(p.node, "spec", format, args...)
	}
}
