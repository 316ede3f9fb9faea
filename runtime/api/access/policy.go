package access

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// restriction is what a node may see and write.
type restriction struct {
	kinds []string // of which it sees anything
	// filter returns what it sees of an object: the object, a copy with less in it, or nil.
	filter func(meta.Object) meta.Object
	// recent, if set, returns a version of an object from memory, or nil. It saves a read from a majority if a guard names that version.
	recent func(meta.Key) meta.Object
	// checkWrite returns why a change may not be made, or nil. old is nil at creation, new at deletion; find reads the store.
	checkWrite func(old, new meta.Object, find func(meta.Key) (meta.Object, error)) error
}

// restricted is a store under a policy. What is hidden is not found; a write against the policy is ErrForbidden, and nothing of its commit is done.
type restricted struct {
	inner store.Store
	restriction
}

func (r restricted) visible(o meta.Object) meta.Object {
	if !slices.Contains(r.kinds, o.Key().Kind) {
		return nil
	}
	return r.filter(o)
}

// Get implements store.Store.
func (r restricted) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if slices.Contains(r.kinds, key.Kind) {
		o, err := r.inner.Get(ctx, key)
		if err != nil {
			return nil, err
		}
		if o = r.filter(o); o != nil {
			return o, nil
		}
	}
	return nil, fmt.Errorf("%s: %w", key, store.ErrNotFound)
}

// List implements store.Store.
func (r restricted) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	all, rev, err := r.inner.List(ctx)
	var out []meta.Object
	for _, o := range all {
		if o = r.visible(o); o != nil {
			out = append(out, o)
		}
	}
	return out, rev, err
}

// Watch implements store.Store. Every commit comes through, as with a View.
func (r restricted) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	return mapChanges(ctx, r.inner.Watch(ctx, after), func(all []store.Change) (out []store.Change) {
		for _, c := range all {
			if !slices.Contains(r.kinds, c.Key.Kind) {
				continue
			}
			if c.Object != nil {
				c.Object = r.filter(c.Object)
			}
			out = append(out, c)
		}
		return out
	})
}

// Commit implements store.Store. The guards see to it that objects are still what they were when their changes were checked.
func (r restricted) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	for try := 0; ; try++ {
		checked, err := r.check(ctx, ops)
		if err != nil {
			return 0, err
		}
		rev, err := r.inner.Commit(ctx, checked...)
		if err == nil || !store.RetryConflict(ctx, ops, err, try) {
			return rev, err
		}
	}
}

func (r restricted) check(ctx context.Context, ops []store.Op) ([]store.Op, error) {
	find := func(k meta.Key) (meta.Object, error) { return r.inner.Get(ctx, k) }
	out := slices.Clone(ops)
	for i, op := range ops {
		if !slices.Contains(r.kinds, op.Key.Kind) {
			return nil, fmt.Errorf("%s: %w", op.Key, store.ErrForbidden)
		}
		old, err := r.replaced(ctx, op)
		switch {
		case err == nil:
			out[i].Guard = old.Meta().Revision
		case errors.Is(err, store.ErrNotFound):
			old, out[i].Guard = nil, store.Absent
		default:
			return nil, err
		}
		if have := out[i].Guard; op.Guard != store.Any && op.Guard != have {
			return nil, &store.ConflictError{Key: op.Key, Want: op.Guard, Have: have}
		}
		if err := r.checkOp(op, old, find); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// replaced returns the object that an operation replaces. The store checks the guard again, so the version that it names may come from anywhere.
func (r restricted) replaced(ctx context.Context, op store.Op) (meta.Object, error) {
	if r.recent != nil {
		switch o := r.recent(op.Key); {
		case o == nil && op.Guard == store.Absent:
			return nil, store.ErrNotFound
		case o != nil && op.Guard == o.Meta().Revision:
			return o, nil
		}
	}
	return r.inner.Get(ctx, op.Key)
}

func (r restricted) checkOp(op store.Op, old meta.Object, find func(meta.Key) (meta.Object, error)) error {
	switch {
	case op.Verb == store.Check && old != nil && r.filter(old) == nil:
		return fmt.Errorf("check %s: %w: it belongs to another node", op.Key, store.ErrForbidden)
	case op.Verb == store.Check:
		return nil
	case op.Verb == store.Delete && old == nil:
		return nil // deleted already
	case op.Verb == store.Delete:
		op.Object = nil
	case op.Object == nil || op.Object.Key() != op.Key:
		return fmt.Errorf("write %s: %w: the object has a different name or kind", op.Key, store.ErrForbidden)
	}
	if err := r.checkWrite(old, op.Object, find); err != nil {
		return fmt.Errorf("write %s: %w: %w", op.Key, store.ErrForbidden, err)
	}
	return nil
}

// mapChanges passes on batches with what f returns for their changes, which it must not modify.
func mapChanges(ctx context.Context, in <-chan store.Batch, f func([]store.Change) []store.Change) <-chan store.Batch {
	return chans.Map(ctx, in, func(b store.Batch) store.Batch {
		b.Changes = f(b.Changes)
		return b
	})
}
