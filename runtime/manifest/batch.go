package manifest

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// batchBytes limits the objects of a batch. The rest of a commit is for the growth of secrets, for events, and for the note.
const batchBytes = store.MaxCommit * 5 / 8

// Batch returns the first part of a plan that is too large for one commit, or all of it. After that part is committed, Compare returns
// the rest. Services and Ingresses find what they use, give up ports and routes before others claim them, and are gone before what they
// have used.
func (p Plan) Batch() (first Plan, more bool) {
	steps := slices.DeleteFunc(slices.Clone(p.Steps), func(s Step) bool { return s.Action == Unchanged })
	slices.SortStableFunc(steps, func(a, b Step) int { return a.rank() - b.rank() })
	steps, splits := orderByClaims(steps)
	size, cut := 0, 0
	for i, s := range steps {
		if s.op.Object != nil {
			data, _ := meta.Encode(s.op.Object) // the commit reports that
			size += len(data)
		}
		if !splits[i] {
			cut = i
		}
		if i > 0 && (size > batchBytes || i+len(p.kept) >= store.MaxUserOps) {
			p.Steps = steps[:cmp.Or(cut, i)]
			return p, true
		}
	}
	return p, false
}

// orderByClaims moves each step behind those whose objects have what it claims. Steps that swap claims have to be in one commit: splits[i]
// reports whether a step before i needs one from i on.
func orderByClaims(steps []Step) (ordered []Step, splits []bool) {
	type holder struct {
		step  int
		claim meta.Claim
	}
	holders := map[string][]holder{}
	for i, s := range steps {
		for _, c := range allClaims(s.From) {
			holders[c.What] = append(holders[c.What], holder{i, c})
		}
	}
	const unseen, open, placed = 0, 1, 2
	state, awaited := make([]int, len(steps)), map[int]bool{}
	var place func(i int)
	place = func(i int) {
		state[i] = open
		var later []int
		for _, c := range allClaims(steps[i].To) {
			for _, h := range holders[c.What] {
				if !c.Conflicts(h.claim) {
					continue
				}
				if j := h.step; state[j] == unseen {
					place(j)
				} else if state[j] == open && j != i {
					later = append(later, j)
				}
			}
		}
		state[i], ordered, splits = placed, append(ordered, steps[i]), append(splits, len(awaited) > 0)
		for _, j := range later {
			awaited[j] = true
		}
		delete(awaited, i)
	}
	for i := range steps {
		if state[i] == unseen {
			place(i)
		}
	}
	return ordered, splits
}

func allClaims(o meta.Object) []meta.Claim {
	if o == nil {
		return nil
	}
	kind, ok := v1.Kinds.ByName(o.Key().Kind)
	if !ok || kind.Claims == nil {
		return nil
	}
	return kind.Claims(o)
}

func (s Step) rank() int {
	isService, isIngress := slices.Contains(v1.WorkloadKinds, s.Key.Kind), s.Key.Kind == v1.IngressKind.Name
	isCustom := s.Key.Kind == v1.CustomResourceKind.Name // it uses its definition
	switch {
	case (isService || isIngress || isCustom) && s.Action == Deleted:
		return 1
	case isService, isCustom:
		return 2
	case isIngress:
		return 3
	case s.Action == Deleted:
		return 4
	}
	return 0
}

// IsEmpty reports whether committing the plan would write nothing.
func (p Plan) IsEmpty() bool { return len(p.notes) == 0 && len(p.ops()) == 0 }
