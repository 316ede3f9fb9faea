package get

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
)

// withRefusedKiosk returns the rows for a table of sets. Only its node knows that a kiosk's directory is refused, and if it always was,
// there is no set.
func (q *query) withRefusedKiosk(ctx context.Context, s *client.Store, rows []meta.Object) []meta.Object {
	set := meta.New[v1.Set](v1.KioskSet)
	i := slices.IndexFunc(rows, func(o meta.Object) bool { return o.Key() == set.Key() })
	if !q.isTable() || !slices.Contains(q.kinds, v1.SetKind) || i < 0 && (len(q.keys) > 0 || q.selector != "" || len(q.requirements) > 0) {
		return rows
	}
	all, _, _ := s.Only(v1.NodeKind.Name).List(ctx) // the user may not see them
	var stored *v1.Set
	if i >= 0 {
		stored = rows[i].(*v1.Set)
		set = meta.CloneOf(stored)
	}
	state := v1.StateOfKiosk(stored, resource.All[*v1.Node](all)...)
	if !state.Failed {
		return rows
	}
	set.Status.Conditions = set.Status.Conditions.With(state.Applied, state.Applied.TransitionTime)
	if i < 0 {
		set.Metadata.Created = state.Applied.TransitionTime
		return append(rows, set)
	}
	return slices.Replace(rows, i, i+1, meta.Object(set))
}
