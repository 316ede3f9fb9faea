package network

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// maxOverlaps bounds status.overlaps. The remedy is the same for any number.
const maxOverlaps = 5

// overlaps returns status.overlaps of the node, and records an event if there is a new one.
func (c *Blockages) overlaps(tx *control.Tx, n *v1.Node) []v1.Overlap {
	if c.Overlaps == nil {
		return nil
	}
	found, known := c.Overlaps()
	if !known {
		return n.Status.Overlaps
	}
	// Reported ones keep their places, so that further clients which come and go cost no write.
	var all []v1.Overlap
	for _, o := range n.Status.Overlaps {
		if slices.Contains(found, o) {
			all = append(all, o)
		}
	}
	kept := len(all)
	for _, o := range found {
		if len(all) < maxOverlaps && !slices.Contains(all, o) {
			all = append(all, o)
		}
	}
	if len(all) > kept {
		tx.Warn(n, "NetworkOverlap", "%s; choose other networks with: warrenctl edit cluster", all[kept].Message)
	}
	return all
}
