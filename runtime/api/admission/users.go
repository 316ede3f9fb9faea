package admission

import (
	"context"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// keepLimits completes the operations on users, so that what a user has lost stays lost: a technician's project is
// kept, and the login tokens that would bring back a removed user, or lost rights, go in the same commit.
func (g Guard) keepLimits(ctx context.Context, ops []store.Op) ([]store.Op, error) {
	isUser := func(op store.Op) bool { return op.Key.Kind == v1.UserKind.Name && op.Verb != store.Check }
	if !slices.ContainsFunc(ops, isUser) {
		return ops, nil
	}
	ops = slices.Clone(ops)
	reduced := map[string]v1.UserSpec{} // what is left to them
	for i, op := range ops {
		if !isUser(op) {
			continue
		}
		if op.Verb == store.Delete {
			reduced[op.Key.Name] = v1.UserSpec{}
			continue
		}
		old, u, err := g.withProject(ctx, op.Object)
		if err != nil {
			return nil, err
		}
		if old == nil {
			continue
		}
		ops[i].Object = u
		if op.Guard == store.Any {
			ops[i].Guard = old.Metadata.Revision
		}
		if !policy.IncludesRights(u.Spec, old.Spec) {
			reduced[op.Key.Name] = u.Spec
		}
	}
	if len(reduced) == 0 {
		return ops, nil
	}
	tokens, _, err := store.ListOf[*v1.Token](ctx, g.Store, v1.TokenKind.Name)
	for _, t := range tokens {
		left, isReduced := reduced[t.Spec.User]
		givesMore := isReduced && !policy.IncludesRights(left, v1.UserSpec{Role: t.Spec.Role, Project: t.Spec.Project})
		inCommit := slices.ContainsFunc(ops, func(op store.Op) bool { return op.Key == t.Key() })
		if givesMore && !v1.TokenUsedUp(t) && !inCommit {
			ops = append(ops, store.Op{Verb: store.Delete, Key: t.Key(), Guard: store.Any})
		}
	}
	return ops, err
}

// withProject returns the stored user that an object replaces, and a copy of the object that keeps its project.
// Both are nil for another kind, and for a new user.
func (g Guard) withProject(ctx context.Context, o meta.Object) (old, u *v1.User, _ error) {
	u, ok := o.(*v1.User)
	if !ok {
		return nil, nil, nil
	}
	stored, err := g.Get(ctx, u.Key())
	if errors.Is(err, store.ErrNotFound) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	old, u = stored.(*v1.User), meta.CloneOf(u)
	policy.KeepProject(old, u)
	return old, u, nil
}
