package delta

import (
	"context"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// Relister is a remote store that can leave out of a list what its reader has.
type Relister interface {
	// Relist returns the same objects as List, in any order. Those that are among held are not transferred.
	Relist(ctx context.Context, held []meta.Object) ([]meta.Object, store.Revision, error)
}

// Relist lists a store for a reader that has some objects, however old. It is cheap where the store is a Relister.
func Relist(ctx context.Context, s store.Store, held []meta.Object) ([]meta.Object, store.Revision, error) {
	if r, ok := s.(Relister); ok && len(held) > 0 {
		return r.Relist(ctx, held)
	}
	return s.List(ctx)
}
