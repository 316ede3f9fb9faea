package kubernetes

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// namespaceLabel is the label in which each namespace has its name.
const namespaceLabel = "kubernetes.io/metadata.name"

// portName matches the name of a port, which has a letter.
var portName = meta.Pattern(`^[a-z0-9-]*[a-z][a-z0-9-]*$`)

// direction is what policies say about the connections to a pod, or about those from it.
type direction struct {
	isLimited bool
	rules     []rule
}

// rule allows connections with some peers, at some ports.
type rule struct {
	policy   *networkPolicy
	peers    []peer
	ranges   []v1.Destination // outside the cluster
	isForAll bool             // it names no peer, so peers and ranges stand for everybody
	ports    []portRange      // none stands for all
}

// peer selects pods. The zero value selects all pods of all namespaces.
type peer struct {
	Namespaces labelSelector `json:"namespaces,omitempty"`
	Pods       labelSelector `json:"pods,omitempty"`
}

// identity is what a peer selects a pod by.
type identity struct{ ofNamespace, labels map[string]string }

// port is one that a workload declares.
type port struct {
	number   int
	protocol v1.Protocol
	name     string
}

// portRange is an entry of the ports of a rule. It has either a name or numbers.
type portRange struct {
	first, last int
	protocol    v1.Protocol
	name        string
}

func (p peer) isEverybody() bool { return len(p.Namespaces)+len(p.Pods) == 0 }

func (p peer) matches(id identity) bool {
	return p.Namespaces.matches(id.ofNamespace) && p.Pods.matches(id.labels)
}

func (id identity) isNamedBy(p peer) bool { return !p.isEverybody() && p.matches(id) }

// isAllOf reports whether a peer selects all pods of a namespace, also those of other files.
func (p peer) isAllOf(id identity) bool { return len(p.Pods) == 0 && p.matches(id) }

func (r rule) covers(p port) bool {
	return len(r.ports) == 0 || slices.ContainsFunc(r.ports, func(in portRange) bool {
		hasName, hasNumber := in.name != "" && in.name == p.name, in.first <= p.number && p.number <= in.last
		return in.protocol == p.protocol && (hasName || hasNumber)
	})
}

// with returns the direction with only the rules that have a certain peer.
func (d direction) with(wanted func(peer) bool) direction {
	some := direction{isLimited: d.isLimited}
	for _, r := range d.rules {
		if slices.ContainsFunc(r.peers, wanted) {
			some.rules = append(some.rules, r)
		}
	}
	return some
}

func (d direction) allowsAny() bool { return !d.isLimited || len(d.rules) > 0 }

func (d direction) allows(p port) bool {
	return !d.isLimited || slices.ContainsFunc(d.rules, func(r rule) bool { return r.covers(p) })
}

// allowsEach reports whether there is a rule, and whether the rules leave out none of some ports.
func (d direction) allowsEach(ports []port) bool {
	return d.allowsAny() && !slices.ContainsFunc(ports, func(p port) bool { return !d.allows(p) })
}

func (d direction) allowsAllPorts() bool {
	return !d.isLimited || slices.ContainsFunc(d.rules, func(r rule) bool { return len(r.ports) == 0 })
}

func (d direction) peers() (all []peer) {
	for _, r := range d.rules {
		all = append(all, r.peers...)
	}
	return all
}

func (c *converter) ingressRule(p *networkPolicy, n *yaml.Node, path string) {
	r, _ := c.rule(p, n, path, "from")
	p.in.rules = append(p.in.rules, r)
}

// rule reads a rule whose peers are in a field. It also returns the entries of its ports.
func (c *converter) rule(p *networkPolicy, n *yaml.Node, path, field string) (r rule, ports []*yaml.Node) {
	r.policy = p
	c.exactly(fields{field: readAfter, "ports": readAfter})(n, path)
	peers := c.items(n, path, field)
	if r.isForAll = len(peers) == 0; r.isForAll {
		r.peers, r.ranges = []peer{{}}, []v1.Destination{{To: "0.0.0.0/0"}, {To: "::/0"}}
	}
	for i, item := range peers {
		c.peer(&r, item, fmt.Sprintf("%s.%s[%d]", path, field, i))
	}
	ports = c.items(n, path, "ports")
	for i, item := range ports {
		r.ports = append(r.ports, c.portRange(item, fmt.Sprintf("%s.ports[%d]", path, i)))
	}
	return r, ports
}

// items returns the items of the list in a field.
func (c *converter) items(n *yaml.Node, path, name string) (all []*yaml.Node) {
	readFirst(n, path, name, c.each(func(_ int, item *yaml.Node, _ string) { all = append(all, item) }))
	return all
}

// peer adds a range or some pods to a rule.
func (c *converter) peer(r *rule, n *yaml.Node, path string) {
	var p peer
	var isRange, hasPods, hasNamespaces bool
	selector := func(to *labelSelector, isGiven *bool) handler {
		return func(n *yaml.Node, path string) {
			*isGiven = true
			c.labelSelector(to)(n, path)
		}
	}
	c.exactly(fields{
		"ipBlock":     func(n *yaml.Node, path string) { r.ranges, isRange = append(r.ranges, c.ipBlock(n, path)), true },
		"podSelector": selector(&p.Pods, &hasPods), "namespaceSelector": selector(&p.Namespaces, &hasNamespaces),
	})(n, path)
	if !hasNamespaces {
		p.Namespaces = labelSelector{{namespaceLabel, "In", []string{c.at.namespace}}}
	}
	switch c.checkLabels(p.Pods, n, path+".podSelector"); {
	case isRange == (hasPods || hasNamespaces):
		c.refuse(n, path, "needs either an ipBlock or selectors")
	case !isRange:
		r.peers = append(r.peers, p)
	}
}

// portRange reads an entry of ports.
func (c *converter) portRange(n *yaml.Node, path string) (r portRange) {
	c.exactly(fields{"port": readAfter, "endPort": readAfter, "protocol": choice(c, &r.protocol, "TCP", "UDP", "SCTP")})(n, path)
	r.protocol = cmp.Or(r.protocol, v1.TCP)
	first, end := manifest.Child(n, "port"), manifest.Child(n, "endPort")
	hasPort, hasEnd := first != nil && !isNull(first), end != nil && !isNull(end)
	switch {
	case !hasPort && hasEnd:
		c.refuse(end, path+".endPort", "needs a port")
	case !hasPort:
		r.first, r.last = 1, math.MaxUint16
	case !hasEnd && portName().MatchString(first.Value):
		r.name = first.Value
	default:
		r.first, _ = strconv.Atoi(canonical(first)) // what is no number is 0
		if r.last = r.first; hasEnd {
			r.last, _ = strconv.Atoi(canonical(end))
		}
		if r.first < 1 || r.last < r.first || r.last > math.MaxUint16 {
			c.refuse(first, path, "needs a port from 1 to %d, and an endPort must not be lower", math.MaxUint16)
		}
	}
	return r
}
