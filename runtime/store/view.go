package store

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
)

// View returns the part of a store that is visible. An object that becomes invisible looks deleted, and one that becomes visible looks new.
// Commits pass unchanged.
func View(inner Store, visible func(meta.Object) bool) Store { return &view{inner, visible} }

type view struct {
	Store
	visible func(meta.Object) bool
}

// Get implements Store.
func (v *view) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	o, err := v.Store.Get(ctx, key)
	if err == nil && !v.visible(o) {
		return nil, fmt.Errorf("%s: %w", key, ErrNotFound)
	}
	return o, err
}

// List implements Store.
func (v *view) List(ctx context.Context) ([]meta.Object, Revision, error) {
	all, rev, err := v.Store.List(ctx)
	var out []meta.Object
	for _, o := range all {
		if v.visible(o) {
			out = append(out, o)
		}
	}
	return out, rev, err
}

// Watch implements Store. It delivers every commit, even if nothing in it is visible, for those who wait for a revision.
func (v *view) Watch(ctx context.Context, after Revision) <-chan Batch {
	return chans.Map(ctx, v.Store.Watch(ctx, after), func(b Batch) Batch {
		b.Changes = FilterChanges(b.Changes, v.visible)
		return b
	})
}

// FilterChanges turns changes of invisible objects into deletions, which are ignored by those who have never seen the object.
func FilterChanges(changes []Change, visible func(meta.Object) bool) []Change {
	out := make([]Change, 0, len(changes))
	for _, c := range changes {
		if c.Object != nil && !visible(c.Object) {
			c.Object = nil
		}
		out = append(out, c)
	}
	return out
}
