package gitops

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/internal/dial"
)

// checkLimit refuses a spec for a limited source that an operator of its project could not write now, since the leader
// fetches and reads Secrets with its own rights. It returns the context for fetching with that spec.
func (r *Repositories) checkLimit(ctx context.Context, s *v1.GitSource, spec v1.GitSourceSpec) (context.Context, error) {
	if !s.Spec.IsLimited() {
		return ctx, nil
	}
	view := boundary.OfSource(r.Sets.Store, s)
	scope, err := view.Tracker.Scope(ctx, view.Projects)
	if err != nil {
		return ctx, err
	}
	s = meta.CloneOf(s)
	s.Spec = spec
	return dial.WithCheck(ctx, scope.CheckServer), scope.CheckControl(s)
}

// checkOwnLimit is checkLimit for the spec that a commit gives its own source, whose Secrets are tried before it is applied.
func (r *Repositories) checkOwnLimit(ctx context.Context, s *v1.GitSource, objects []meta.Object) (err error) {
	if to, ok := findObject(objects, s.Key()).(*v1.GitSource); ok {
		_, err = r.checkLimit(ctx, s, to.Spec)
	}
	return err
}
