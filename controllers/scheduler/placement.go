package scheduler

import (
	"fmt"
	"maps"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// placementRules are the rules of a service for the nodes of its tasks. Tasks do not contain them: a change only replaces tasks that
// break the rules.
type placementRules struct {
	v1.Placement
	rules v1.Constraints
}

// placements are the rules of services by name.
type placements map[string]*placementRules

// set updates the rules of a service, nil if it is gone, and reports whether they have changed.
func (w placements) set(name string, svc *v1.Service) bool {
	if svc == nil {
		return w.put(name, v1.Placement{})
	}
	return w.put(name, svc.Spec.Placement)
}

// setJob is like set, for a job.
func (w placements) setJob(name string, j *v1.Job) bool {
	if j == nil {
		return w.put(v1.JobService(name), v1.Placement{})
	}
	return w.put(v1.JobService(name), j.Spec.Placement)
}

func (w placements) put(name string, now v1.Placement) bool {
	old := w[name]
	switch {
	case now.Equal(v1.Placement{}):
		delete(w, name)
		return old != nil
	case old != nil && old.Equal(now):
		return false
	}
	w[name] = &placementRules{now, now.ParseConstraints()}
	return true
}

// unmetCause is the cause for unmet constraints.
const unmetCause = "placement"

// unmet returns the first constraint of a task's service that a node does not meet, or "".
func unmet(t *v1.Task, n *nodeInfo) string {
	if label := t.Spec.MissingNodeLabel(n.node.Metadata.Labels); label != "" {
		return "the label " + label + ", which a variable needs"
	}
	if w := n.placements[t.Spec.Service]; w != nil && !policy.ReturnsTo(t, n.node) {
		return w.rules.FirstUnmet(n.node)
	}
	return ""
}

func meetsConstraints(t *v1.Task, n *nodeInfo) bool { return unmet(t, n) == "" }

func tellUnmet(t *v1.Task, n *nodeInfo) string { return "does not have " + unmet(t, n) }

// unmetReasons returns a reason for each constraint that nodes do not meet.
func unmetReasons(t *v1.Task, rejected []*nodeInfo) (out []v1.PendingReason) {
	nodes := map[string]int{}
	for _, n := range rejected {
		nodes[unmet(t, n)]++
	}
	for _, rule := range slices.Sorted(maps.Keys(nodes)) {
		text := fmt.Sprintf("%d nodes do not have %s", nodes[rule], rule)
		if nodes[rule] == 1 {
			text = "1 node does not have " + rule
		}
		out = append(out, v1.PendingReason{Cause: unmetCause, Nodes: nodes[rule], Message: text})
	}
	return out
}

// slot identifies a replica of a service.
type slot struct {
	owner  int64
	number int
}

func slotOf(t *v1.Task) slot { return slot{t.Metadata.Owner.UID, t.Spec.Slot} }

// hasSlot enforces maxPerNode. Tasks of the same slot succeed each other, and count once.
func hasSlot(t *v1.Task, n *nodeInfo) bool {
	w := n.placements[t.Spec.Service]
	if w == nil || w.MaxPerNode == 0 {
		return true
	}
	held := map[slot]bool{}
	for _, x := range n.services[t.Spec.Service] {
		held[slotOf(x)] = true
	}
	delete(held, slotOf(t))
	return len(held) < w.MaxPerNode
}

// rankSpread ranks nodes by the number of the service's tasks in the same groups of nodes. The first label over which the tasks are
// spread is the most significant. Nodes without the label are a group.
func rankSpread(t *v1.Task, nodes []*nodeInfo) {
	if len(nodes) == 0 || !nodes[0].spreads(t) {
		return
	}
	groups, tasks := make([][]string, len(nodes)), map[string]int{}
	for i, n := range nodes {
		group := ""
		for _, label := range n.placements[t.Spec.Service].Spread {
			value, _ := v1.NodeAttribute(n.node, label)
			group += value + "\n"
			groups[i] = append(groups[i], group)
			for _, x := range n.services[t.Spec.Service] {
				if x.Metadata.Deleted.IsZero() && !v1.SameSlot(x, t) {
					tasks[group]++
				}
			}
		}
	}
	counts := make([][]int, len(nodes))
	for i := range nodes {
		for _, group := range groups[i] {
			counts[i] = append(counts[i], tasks[group])
		}
	}
	order := slices.SortedFunc(slices.Values(counts), slices.Compare)
	for i, n := range nodes {
		n.spreadRank, _ = slices.BinarySearchFunc(order, counts[i], slices.Compare)
	}
}

func (n *nodeInfo) spreads(t *v1.Task) bool {
	w := n.placements[t.Spec.Service]
	return w != nil && len(w.Spread) > 0
}

// lessSpread prefers the group of nodes with the fewest tasks of the service.
func lessSpread(t *v1.Task, n *nodeInfo) int {
	if n.spreads(t) {
		return n.spreadRank
	}
	return 0
}
