package reconciler

import (
	"cmp"
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// placing is the effect of spec.placement on existing nodes and tasks.
type placing struct {
	unfit map[string]string // by node: why it cannot run tasks of the service
	many  map[string]string // by task: why it exceeds maxPerNode
}

func (w *observed) place() placing {
	p, wish := placing{map[string]string{}, map[string]string{}}, &w.svc.Spec.Placement
	rules := wish.ParseConstraints()
	for _, n := range w.nodes {
		if v1.IsWitness(n) {
			p.unfit[n.Metadata.Name] = fmt.Sprintf("node %s is a witness", n.Metadata.Name)
		} else if rule := rules.FirstUnmet(n); rule != "" {
			p.unfit[n.Metadata.Name] = fmt.Sprintf("node %s does not have %s", n.Metadata.Name, rule)
		}
	}
	if wish.MaxPerNode == 0 {
		return p
	}
	slots := map[string][]int{} // the tasks with the lowest slots stay
	mine := slices.DeleteFunc(w.liveTasks(), func(t *v1.Task) bool { return t.Spec.Node == "" || t.Status.Phase.Terminal() })
	slices.SortStableFunc(mine, func(a, b *v1.Task) int { return a.Spec.Slot - b.Spec.Slot })
	for _, t := range mine {
		node := t.Spec.Node
		switch {
		case slices.Contains(slots[node], t.Spec.Slot):
		case len(slots[node]) < wish.MaxPerNode:
			slots[node] = append(slots[node], t.Spec.Slot)
		default:
			p.many[t.Metadata.Name] = fmt.Sprintf("node %s has more tasks of the service than maxPerNode allows", node)
		}
	}
	return p
}

// misplaced returns why a task has to leave a node that is not drained, or "".
func (w *observed) misplaced(t *v1.Task) string {
	if why := w.unfit[t.Spec.Node]; why != "" {
		return why
	}
	return cmp.Or(w.many[t.Metadata.Name], w.awayFromAnchor(t), w.mayHang(t))
}
