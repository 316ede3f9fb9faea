package imagecopies

import (
	"context"
	"errors"
	"testing"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// fullStore takes no commit.
type fullStore struct{ store.Store }

func (fullStore) Commit(context.Context, ...store.Op) (store.Revision, error) {
	return 0, store.ErrNoSpace
}

// minorityStore confirms no read.
type minorityStore struct{ store.Store }

func (minorityStore) Get(context.Context, meta.Key) (meta.Object, error) {
	return nil, store.ErrUnavailable
}

type remover struct {
	host.API
	hasRemoved bool
}

func (r *remover) RemoveImage(context.Context, string) error {
	r.hasRemoved = true
	return nil
}

func TestRemovalNeedsMajorityButNoSpace(t *testing.T) {
	for _, c := range []struct {
		store store.Store
		want  error
	}{{fullStore{memstore.New()}, nil}, {minorityStore{memstore.New()}, store.ErrUnavailable}} {
		r, h := &Records{Log: logr.Discard(), Store: func() store.Store { return c.store }}, &remover{}
		if err := r.Recorded(h).RemoveImage(t.Context(), "a:1"); !errors.Is(err, c.want) || h.hasRemoved != (c.want == nil) {
			t.Errorf("%T: removed %t, %v; want %v", c.store, h.hasRemoved, err, c.want)
		}
	}
}
