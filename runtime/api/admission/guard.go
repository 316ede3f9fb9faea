// Package admission is the store of a manager as the API serves it: Guard denies changes that would harm the cluster, and Tasks reports what is known
// of tasks on nodes that are down.
package admission

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Guard denies to remove managers without which the others could not decide, and to use fields that a manager does not know yet: as the leader,
// one of the last release drops them from whatever it writes.
type Guard struct {
	store.Store
	Node string // this one, of which the store may still have the release that ran before
	// IsManager reports whether a node keeps the store, and CheckRemove whether the others can go on without it.
	IsManager   func(node string) bool
	CheckRemove func(ctx context.Context, node string) error
	// AwaitLeft, if set, returns when a manager whose Node was deleted no longer keeps the store.
	AwaitLeft func(ctx context.Context, node string) error
	// OpenSecrets makes sure that the secrets in the store can be read before one is written: otherwise nobody could tell what changes.
	OpenSecrets func(ctx context.Context, o meta.Object) error
}

// ListRaw implements store.RawLister.
func (g Guard) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, g.Store, kinds...)
}

// Preview implements store.Previewer.
func (g Guard) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	if err := g.OpenSecrets(ctx, o); err != nil {
		return nil, err
	}
	if err := CheckReleases(ctx, g.Store, g.Node, o); err != nil {
		return nil, err
	}
	old, u, err := g.withProject(ctx, o)
	if err != nil {
		return nil, err
	}
	if old != nil {
		o = u
	}
	return store.Preview(ctx, g.Store, o)
}

// Commit implements store.Store.
func (g Guard) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	for _, op := range ops {
		if err := g.check(ctx, op); err != nil {
			return 0, err
		}
	}
	if err := g.checkNewStandbys(ctx, ops); err != nil {
		return 0, err
	}
	if err := g.checkDeletedImages(ctx, ops); err != nil {
		return 0, err
	}
	if err := g.checkPassphrases(ctx, ops); err != nil {
		return 0, err
	}
	ops, err := g.keepLimits(ctx, ops)
	if err != nil {
		return 0, err
	}
	var managers []string // that are being removed
	for _, op := range ops {
		deletesNode := op.Key.Kind == v1.NodeKind.Name && op.Verb == store.Delete
		if deletesNode && g.AwaitLeft != nil && g.IsManager(op.Key.Name) {
			managers = append(managers, op.Key.Name)
		}
	}
	rev, err := g.Store.Commit(ctx, ops...)
	for _, node := range managers {
		if err == nil {
			err = g.AwaitLeft(ctx, node)
		}
	}
	return rev, err
}

func (g Guard) check(ctx context.Context, op store.Op) error {
	if err := g.OpenSecrets(ctx, op.Object); err != nil {
		return err
	}
	if op.Key.Kind == v1.NodeKind.Name && op.Verb != store.Check && g.IsManager(op.Key.Name) &&
		(op.Verb == store.Delete || op.Object.(*v1.Node).Spec.Role == v1.RoleWorker) {
		if err := g.CheckRemove(ctx, op.Key.Name); err != nil && !errors.Is(err, store.ErrNotFound) {
			return fmt.Errorf("%s: %w: %w", op.Key, store.ErrForbidden, err)
		}
	}
	if op.Verb == store.Put && op.Object != nil {
		if err := g.checkNewRanges(ctx, op.Object); err != nil {
			return err
		}
		return CheckReleases(ctx, g.Store, g.Node, op.Object)
	}
	return nil
}
