package boundary

import (
	"context"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

type checkedAtKey struct{}

// checkedAt returns the context for a commit that a View has checked against the cluster of a revision. It is no operation
// yet, since the stores between the View and the Recorder admit only those of people.
func checkedAt(ctx context.Context, rev store.Revision) context.Context {
	return context.WithValue(ctx, checkedAtKey{}, rev)
}

// withTurn makes a commit of a View fail if anybody, at any manager, has changed since its check what that may have read.
// Guards on those objects would not do: they miss new ones, and fail with each change of a status.
func withTurn(ctx context.Context, ops []store.Op) []store.Op {
	isPut := func(op store.Op) bool { return op.Verb == store.Put }
	if rev, isChecked := ctx.Value(checkedAtKey{}).(store.Revision); isChecked && slices.ContainsFunc(ops, isPut) {
		return append(ops, store.TurnOp(rev))
	}
	if slices.ContainsFunc(ops, mayNarrow) {
		return append(ops, store.TurnOp(store.Any))
	}
	return ops
}

// mayNarrow reports whether an operation can take something from a project. Of the deletions only that of its grants can.
// Outside controllers write declared kinds all the time, which limited users cannot use.
func mayNarrow(op store.Op) bool {
	if op.Verb == store.Delete {
		return op.Key.Kind == v1.ProjectKind.Name
	}
	return op.Verb == store.Put && op.Key.Kind != v1.CustomResourceKind.Name && slices.Contains(projects.IndexedKinds, op.Key.Kind)
}

func hasLostTurn(err error) bool {
	conflict, ok := errors.AsType[*store.ConflictError](err)
	return ok && conflict.Key == meta.Key{}
}
