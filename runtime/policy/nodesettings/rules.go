package nodesettings

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// ChangedLabel returns a label by which a rule selects nodes, and in which two sets of labels differ, or "".
// Whoever may change it decides which nodes get the rule's host paths and devices.
func ChangedLabel(rules []v1.NodeSettingsRule, before, after map[string]string) string {
	for _, rule := range rules {
		for _, c := range rule.Nodes.Parse() {
			key, isLabel := strings.CutPrefix(c.Key, "node.labels.")
			was, had := before[key]
			is, has := after[key]
			if isLabel && (was != is || had != has) {
				return key
			}
		}
	}
	return ""
}

// SameNodes reports whether two selectors have the same constraints, however they are written.
func SameNodes(a, b v1.NodeSelector) bool { return slices.Equal(canonical(a), canonical(b)) }

func canonical(s v1.NodeSelector) (all []string) {
	for _, c := range s.Parse() {
		text := c.Key + " " + strings.Join(slices.Sorted(slices.Values(c.Values)), ",")
		if c.Not {
			text = "!" + text
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return all
}

// RuleFor returns the last rule for some nodes. If there is none, it adds one where narrower rules still win.
func RuleFor(spec *v1.ClusterSpec, nodes v1.NodeSelector) *v1.NodeSettingsRule {
	for i, rule := range slices.Backward(spec.NodeSettings) {
		if SameNodes(rule.Nodes, nodes) {
			return &spec.NodeSettings[i]
		}
	}
	at := len(spec.NodeSettings)
	for at > 0 && scopeOf(spec.NodeSettings[at-1].Nodes) > scopeOf(nodes) {
		at--
	}
	spec.NodeSettings = slices.Insert(spec.NodeSettings, at, v1.NodeSettingsRule{Nodes: nodes})
	return &spec.NodeSettings[at]
}

// scope orders selectors from wide to narrow.
type scope int

const (
	allNodes scope = iota
	someNodes
	namedNodes
)

func scopeOf(s v1.NodeSelector) scope {
	if len(s.Constraints) == 0 {
		return allNodes
	}
	for _, c := range s.Parse() {
		if c.Key == "node.name" && !c.Not {
			return namedNodes
		}
	}
	return someNodes
}
