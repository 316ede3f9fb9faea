package cluster

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestLiveWatchEndsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cut, noQuorum := memstore.New(), make(chan struct{}), store.Unavailablef("no quorum")
		s := LiveWatches{Store: mem, AwaitCutOff: func(ctx context.Context, _ time.Duration) error {
			select {
			case <-cut:
				return noQuorum
			case <-ctx.Done():
				return ctx.Err()
			}
		}}
		checkEnd := func(watch <-chan store.Batch, want error) {
			t.Helper()
			if b := <-watch; !errors.Is(b.Err, want) {
				t.Errorf("the watch ends with %v, want %v", b.Err, want)
			}
			if b, open := <-watch; open {
				t.Errorf("%+v follows the end", b)
			}
		}
		_, rev, _ := mem.List(t.Context())
		checkEnd(s.Watch(t.Context(), rev+1), store.ErrCompacted)

		watch := s.Watch(t.Context(), rev)
		if _, err := mem.Commit(t.Context(), store.CreateOp(meta.New[v1.Config]("a"))); err != nil {
			t.Fatal(err)
		}
		if b := <-watch; len(b.Changes) != 1 {
			t.Errorf("got %+v, want the commit", b)
		}
		close(cut)
		checkEnd(watch, noQuorum)
	})
}
