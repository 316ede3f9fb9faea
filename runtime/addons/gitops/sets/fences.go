package sets

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/policy/fence"
)

// unfenced returns the objects whose tasks may reach more after a plan, as KIND/NAME.
func (s Store) unfenced(ctx context.Context, plan manifest.Plan) (names []string) {
	get := rollouts.LookUpIn(ctx, s.Store, v1.ServiceKind.Name, v1.ClusterKind.Name)
	for _, step := range plan.Steps {
		if step.Action == manifest.Configured && fence.Lifts(step.From, step.To, get) {
			names = append(names, undo.Ref(step.Key))
		}
	}
	return names
}

// mayOpenRanges reports whether a job applies the Cluster as somebody has just asked for it. The correction of drift does
// not: after a rollback it would open what that has left closed.
func mayOpenRanges(j sets.Job, to revision) bool {
	isLeftOut := j.Version.Partial || slices.Contains(to.LeftOut, undo.Ref(meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}))
	isWanted := j.Record != nil && j.Version.Number == j.Set.Spec.Wanted.Number
	return isWanted && !j.Back && !isLeftOut
}

// keepClosed returns the objects with a Cluster that opens nothing which is closed now, and gives no group a role back.
func (s Store) keepClosed(ctx context.Context, objects []meta.Object) ([]meta.Object, error) {
	i := slices.IndexFunc(objects, func(o meta.Object) bool {
		c, ok := o.(*v1.Cluster)
		return ok && (c.Spec.ClosedRanges != nil || c.Spec.SingleSignOn != nil)
	})
	if i < 0 {
		return objects, nil
	}
	now, err := s.Store.Get(ctx, objects[i].Key())
	if err != nil {
		return nil, err
	}
	kept := meta.CloneOf(objects[i].(*v1.Cluster))
	kept.Spec.ClosedRanges = closedInEither(meta.CloneOf(now.(*v1.Cluster)).Spec.ClosedRanges, kept.Spec.ClosedRanges)
	kept.Spec.SingleSignOn = meta.CloneOf(now.(*v1.Cluster)).Spec.SingleSignOn
	objects = slices.Clone(objects)
	objects[i] = kept
	return objects, nil
}

// closedInEither changes now, so that it also closes all that other does.
func closedInEither(now, other []v1.ClosedRange) []v1.ClosedRange {
	for _, closed := range other {
		isNoException := func(name string) bool { return !slices.Contains(closed.Except, name) }
		isCovered := func(c v1.ClosedRange) bool {
			return c.Range == closed.Range && !slices.ContainsFunc(c.Except, isNoException)
		}
		switch i := slices.IndexFunc(now, func(c v1.ClosedRange) bool { return c.Range == closed.Range }); {
		case slices.ContainsFunc(now, isCovered):
		case i < 0:
			now = append(now, closed)
		default:
			now[i].Except = slices.DeleteFunc(now[i].Except, isNoException)
		}
	}
	return now
}
