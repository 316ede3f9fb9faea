package v1

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// Placement restricts the nodes on which the tasks of a service run.
type Placement struct {
	// Constraints are expressions that a node must all match, such as node.labels.zone == roof, node.role != manager, node.arch in (amd64, arm64)
	// or node.labels.gpu exists. See warrenctl help placement.
	Constraints []string `json:"constraints,omitempty" project:"confined"`
	// Spread lists node labels, such as node.labels.zone. The tasks are spread evenly over the values of the first label and, within each value,
	// over the values of the next.
	Spread []string `json:"spread,omitempty" project:"confined"`
	// MaxPerNode limits the number of the service's tasks on one node. Successors of existing tasks do not count. 0 means no limit.
	MaxPerNode int `json:"maxPerNode,omitempty" project:"confined"`
}

// Equal reports whether two placements are the same.
func (p *Placement) Equal(o Placement) bool {
	return slices.Equal(p.Constraints, o.Constraints) && slices.Equal(p.Spread, o.Spread) && p.MaxPerNode == o.MaxPerNode
}

// Limits of a placement.
const (
	MaxConstraints = 64
	MaxSpread      = 8
)

// Constraints are parsed constraints.
type Constraints []constraint

type constraint struct {
	text string
	meta.Requirement
}

// ParseConstraints parses the constraints. An invalid one matches no node; none is ever stored.
func (p *Placement) ParseConstraints() (all Constraints) {
	for _, text := range p.Constraints {
		r, _ := parseConstraint(text)
		all = append(all, r)
	}
	return all
}

// FirstUnmet returns the first constraint that does not match a node, or "". A witness never matches.
func (all Constraints) FirstUnmet(n *Node) string {
	if IsWitness(n) {
		return notWitness
	}
	for _, r := range all {
		if value, there := NodeAttribute(n, r.Key); r.Key == "" || !r.Matches(value, there) {
			return r.text
		}
	}
	return ""
}

// nodeLabelPrefix precedes the key of a label.
const nodeLabelPrefix = "node.labels."

// nodeAttributes can be used in constraints, like labels. Some names are those of Docker Swarm.
var nodeAttributes = []string{"node.name", "node.hostname", "node.role", "node.arch", "node.platform.arch", "node.platform.os"}

// NodeAttribute returns the value of an attribute or label of a node.
func NodeAttribute(n *Node, name string) (value string, there bool) {
	switch name {
	case "node.name":
		value = n.Metadata.Name
	case "node.hostname":
		value = n.Status.Hostname
	case "node.role":
		value = string(n.Status.Role)
	case "node.arch", "node.platform.arch":
		value = n.Status.Arch
	case "node.platform.os":
		value = n.Status.OS
	default:
		value, there = n.Metadata.Labels[strings.TrimPrefix(name, nodeLabelPrefix)]
		return value, there
	}
	return value, value != ""
}

// SamePlacementAttributes reports whether two states of a node are the same for all constraints.
func SamePlacementAttributes(a, b *Node) bool {
	if IsWitness(a) != IsWitness(b) {
		return false
	}
	same := func(name string) bool {
		x, _ := NodeAttribute(a, name)
		y, _ := NodeAttribute(b, name)
		return x == y
	}
	return maps.Equal(a.Metadata.Labels, b.Metadata.Labels) && !slices.ContainsFunc(nodeAttributes, func(name string) bool { return !same(name) })
}

// Names of architectures: those of nodes, and those of the kernel, which Swarm uses.
var (
	arches       = []string{"amd64", "arm64", "arm", "386", "ppc64le", "riscv64", "s390x"}
	kernelArches = map[string]string{"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "i686": "386"}
)

// parseConstraint parses a constraint, or returns what is wrong with it.
func parseConstraint(text string) (constraint, string) {
	r := constraint{text: strings.TrimSpace(text)}
	d, ok := meta.ParseRequirement(text)
	switch {
	case !ok && strings.Count(text, "(") != strings.Count(text, ")"):
		return r, fmt.Sprintf(`%q was cut at a comma; write all of it in quotes: "node.arch in (amd64, arm64)"`, text)
	case !ok:
		return r, fmt.Sprintf("%q is not a valid constraint; write it like node.labels.zone == roof, with ==, !=, in (a, b), notin (a, b), exists or !exists", text)
	case slices.Contains(d.Values, ""):
		return r, fmt.Sprintf("%q names no value to compare with; to test for presence, write %s exists", text, d.Key)
	}
	if why := checkNodeAttribute(d.Key); why != "" {
		return r, why
	}
	for i, v := range d.Values {
		why := ""
		switch d.Key {
		case "node.name":
			why = meta.CheckName(v)
		case "node.role":
			why = checkOneOf(v, nodeRoles)
		case "node.arch", "node.platform.arch":
			if kernelArches[v] != "" {
				d.Values[i] = kernelArches[v]
			}
			why = checkOneOf(d.Values[i], arches)
		}
		if why != "" {
			return r, d.Key + ": " + why
		}
	}
	r.Requirement = d
	return r, ""
}

func checkOneOf(v string, allowed []string) string {
	if slices.Contains(allowed, v) {
		return ""
	}
	return notAllowed(v, allowed)
}

// checkNodeAttribute returns why a name cannot be used in constraints, or "".
func checkNodeAttribute(name string) string {
	if slices.Contains(nodeAttributes, name) {
		return ""
	}
	if strings.EqualFold(name, "node.id") { // with !=, a task would run on the very machine that it is to avoid
		return "node.id is an ID of Docker Swarm, which no node has here; use node.name or node.hostname"
	}
	if key, ok := strings.CutPrefix(name, nodeLabelPrefix); ok {
		var p meta.Problems
		if meta.CheckLabels(&p, "", map[string]string{key: ""}); p.Err() != nil {
			return fmt.Sprintf("%q %s", key, p.List[0].Reason)
		}
		return ""
	}
	parts, own := strings.SplitN(name, ".", 3), "node."+strings.TrimPrefix(strings.ToLower(name), "node.")
	near := meta.Suggest(own, nodeAttributes)
	switch {
	case len(parts) == 3 && meta.Suggest(strings.ToLower(parts[1]), []string{"labels"}) != "": // also the labels of Docker's engines
		near = nodeLabelPrefix + parts[2]
	case near == "" || near[len("node.")] != own[len("node.")]: // zone is not a typo of name
		near = nodeLabelPrefix + strings.TrimPrefix(name, "node.")
	}
	return fmt.Sprintf("%q is unknown; did you mean %q? There are %s and %sKEY", name, near, strings.Join(nodeAttributes, ", "), nodeLabelPrefix)
}

func checkConstraints(p *meta.Problems, at string, all []string) {
	if len(all) > MaxConstraints {
		p.Add(at, "has %d entries; at most %d are allowed", len(all), MaxConstraints)
	}
	for i, text := range all {
		if _, why := parseConstraint(text); why != "" {
			p.Add(at+index(i), "%s", why)
		}
	}
}

func (s *ServiceSpec) checkPlacement(p *meta.Problems, at string) {
	l := &s.Placement
	checkConstraints(p, at+".constraints", l.Constraints)
	if len(l.Spread) > MaxSpread {
		p.Add(at+".spread", "has %d entries; at most %d are allowed", len(l.Spread), MaxSpread)
	}
	for i, name := range l.Spread {
		if why := checkNodeAttribute(name); why != "" {
			p.Add(at+".spread"+index(i), "%s", why)
		}
	}
	switch {
	case s.Mode == Global && len(l.Spread) > 0:
		p.Add(at+".spread", "has no effect with mode Global, which runs one task on every node; leave it out")
	case s.Mode == Global && l.MaxPerNode != 0:
		p.Add(at+".maxPerNode", "has no effect with mode Global, which runs one task on every node; leave it out")
	case l.MaxPerNode < 0:
		p.Add(at+".maxPerNode", "%d is negative; write a number of tasks from 1, or leave it out", l.MaxPerNode)
	}
}

// Bounds implements meta.Bounded.
func (*Placement) Bounds() map[string]map[string]any {
	return map[string]map[string]any{
		"constraints": {"maxItems": MaxConstraints, "items": map[string]any{"type": "string", "pattern": `^\s*!?\s*node\.[a-z]`}},
		"spread":      {"maxItems": MaxSpread, "items": map[string]any{"type": "string", "pattern": `^node\.[a-z]`}},
		"maxPerNode":  {"minimum": 0},
	}
}
