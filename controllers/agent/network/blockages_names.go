package network

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

func isNames(b v1.Blockage) bool { return b.Traffic == v1.TrafficNames }

// withNames adds that tasks cannot resolve services, unless a rule of the firewall is known to be the cause.
func (c *Blockages) withNames(all []v1.Blockage, n *v1.Node) []v1.Blockage {
	if c.Names == nil || slices.ContainsFunc(all, isNames) {
		return all
	}
	b, known := c.Names()
	if i := slices.IndexFunc(n.Status.Blocked, isNames); !known && i >= 0 { // the node has just restarted
		b = n.Status.Blocked[i]
	}
	if isNames(b) {
		return append(all, b)
	}
	return all
}
