package unfilled

import (
	"context"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// Check fails if an object would destroy a value that it has in a store, which has to decrypt Secrets.
func Check(ctx context.Context, in store.Store, written meta.Object) error {
	return check(ctx, in, written, Use.Destroys)
}

// CheckFile is Check for an object from a file, which also must not bring a new value that lacks its variable.
func CheckFile(ctx context.Context, in store.Store, written meta.Object) error {
	return check(ctx, in, written, Use.IsMissing)
}

func check(ctx context.Context, in store.Store, written meta.Object, isRefused func(Use) bool) error {
	if treeOf(written) == nil && len(Find(nil, written)) == 0 { // most writes need no read
		return nil
	}
	old, err := in.Get(ctx, written.Key())
	if errors.Is(err, store.ErrNotFound) {
		old = nil
	} else if err != nil {
		return err
	}
	return Refuse(written.Key(), slices.DeleteFunc(Find(old, written), func(u Use) bool { return !isRefused(u) }))
}

// Guard is a store that passes each write through Check.
type Guard struct{ store.Store }

// Commit implements store.Store.
func (g Guard) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	var wrong []error
	for _, op := range ops {
		if op.Verb == store.Put && op.Object != nil {
			wrong = append(wrong, Check(ctx, g.Store, op.Object))
		}
	}
	if err := errors.Join(wrong...); err != nil {
		return 0, err
	}
	return g.Store.Commit(ctx, ops...)
}

// Preview implements store.Previewer.
func (g Guard) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	if err := Check(ctx, g.Store, o); err != nil {
		return nil, err
	}
	return store.Preview(ctx, g.Store, o)
}

// ListRaw implements store.RawLister.
func (g Guard) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, g.Store, kinds...)
}
