package reach

import (
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
)

// Gap is a reason why the tasks of a source may reach more, or less, than its fence says.
type Gap struct {
	fence.Gap
	Of string // the workload that has the field, or else the node
}

func (g Gap) String() string {
	if g.Kind == fence.Unbound {
		return fmt.Sprintf("%s has %s, by which its tasks can get around the rules for their destinations", g.Of, g.Field)
	}
	return g.Of + " has not confirmed the present rules yet"
}

// Gaps returns each gap of a source once. A field that leads around the rules counts before any task runs.
func (v *View) Gaps(s Source) (gaps []Gap) {
	add := func(g Gap) {
		if g.Kind != fence.NoGap && !slices.Contains(gaps, g) {
			gaps = append(gaps, g)
		}
	}
	if !s.Fence.IsZero() {
		// Tasks of an earlier revision may have such a field, and so may those that share a namespace.
		inside := []*v1.Task{s.own, s.owner}
		for _, t := range s.Namespaces {
			inside = append(append(inside, t), v.guestsOf(t)...)
		}
		for _, t := range inside {
			if field := fence.WayAround(&t.Spec.TaskTemplate); field != "" {
				add(Gap{fence.Gap{Kind: fence.Unbound, Field: field}, workloadOf(t)})
			}
		}
	}
	for _, t := range s.Namespaces {
		node, _ := get[*v1.Node](v, v1.NodeKind, t.Spec.Node)
		gap := fence.GapOf(&v.cluster, t, node)
		isCurrent := t.Spec.Internal == s.Fence.Internal && fence.SameEgress(t.Spec.Egress, s.Fence.Egress)
		if !isCurrent { // the leader has not passed a change on to the task
			gap = fence.Gap{Kind: fence.Pending}
		}
		if gap.Kind != fence.Unbound {
			add(Gap{gap, "node/" + t.Spec.Node})
		}
	}
	return gaps
}
