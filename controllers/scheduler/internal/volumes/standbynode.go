package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// replaceStandbyAfter is how long a standby may be silent before another node gets a copy. A reboot takes less.
const replaceStandbyAfter = 10 * time.Minute

// pickStandby returns the node that is to keep the copy of a volume, or why there is none. It prefers the node that
// a spec names, then the standby of the group, then the present one.
func (p *planner) pickStandby(v *Volume) (node, obstacle string) {
	present := v.Status.Standby.Node
	if p.nodeNamed(present) == nil {
		present = ""
	}
	group, _ := p.groupOf(v)
	for _, other := range slices.Concat([]*Volume{v}, group) {
		named := other.Spec.Standby.Node
		if named == "" || named == v.Status.Node { // after a failover the volume itself is there
			continue
		}
		if why := p.whyRefused(named, present); why != "" {
			return present, fmt.Sprintf("standby.node names node %s, which %s", named, why)
		}
		return named, ""
	}
	hasStandby := func(x *Volume) bool { return x.Status.Node == v.Status.Node && p.nodeNamed(p.standbyOf(x)) != nil }
	if first := slices.IndexFunc(group, hasStandby); first >= 0 && group[first] != v {
		return p.standbyOf(group[first]), ""
	}
	if present != "" && !p.isUseless(v, present) {
		return present, ""
	}
	best, obstacle := p.bestNode(v)
	if best == "" && present != "" { // a poor standby is better than none
		return present, ""
	}
	return best, obstacle
}

// standbyOf returns the standby of a volume, which this run may have chosen.
func (p *planner) standbyOf(v *Volume) string {
	return cmp.Or(p.chosen[v.Metadata.Name], v.Status.Standby.Node)
}

// whyRefused returns why a node that a spec names is not made the standby, or "".
func (p *planner) whyRefused(named, present string) string {
	switch n := p.nodeNamed(named); {
	case n == nil:
		return "does not exist"
	case n.Status.Version == "":
		return "has not reported yet"
	case v1.IsWitness(n):
		return "is a witness"
	case named == present: // the other faults only prevent a change
	case present != "" && !p.isReady(named):
		return "is not Ready"
	case v1.VolumesFaultOf(n).PreventsTasks(), slices.Contains(brokenDisk, v1.DiskFaultOf(n).Reason):
		return "has a faulty disk"
	}
	return ""
}

// isUseless reports whether a new copy on another node would be better than that on the present standby.
func (p *planner) isUseless(v *Volume, node string) bool {
	if since := v.Status.Standby.SilentSince; !since.IsZero() && !p.isReady(node) {
		left := since.Add(replaceStandbyAfter).Sub(p.tx.Now())
		p.tx.RequeueAfter(left)
		return left <= 0
	}
	_, lasting := p.whyUnfit(v, p.nodeNamed(node))
	return lasting
}

// bestNode returns the fitting node with the most free space, or why there is none.
func (p *planner) bestNode(v *Volume) (node, obstacle string) {
	obstacle = "there is no other node"
	var best *v1.Node
	for _, n := range p.nodes {
		if n.Metadata.Name == v.Status.Node {
			continue
		}
		if why, _ := p.whyUnfit(v, n); why != "" {
			obstacle = fmt.Sprintf("no other node can run its tasks; node %s %s", n.Metadata.Name, why)
		} else if best == nil || n.Status.DiskFree > best.Status.DiskFree {
			best = n
		}
	}
	if best == nil {
		return "", obstacle
	}
	return best.Metadata.Name, ""
}
