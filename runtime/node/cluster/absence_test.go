package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// lateStore is a manager that cannot be reached until a time, and then takes a while for each commit.
type lateStore struct {
	store.Store
	reachableAt time.Time
	commitTime  time.Duration
}

func (m lateStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if time.Now().Before(m.reachableAt) {
		return 0, store.ErrUnavailable
	}
	if !delay.Sleep(ctx, m.commitTime) {
		return 0, ctx.Err()
	}
	return m.Store.Commit(ctx, ops...)
}

func TestRecordStop(t *testing.T) {
	for name, c := range map[string]struct {
		unreachable, commitTime time.Duration
		want                    bool
	}{
		"the link has just healed": {unreachable: time.Second, want: true},
		"the manager is slow":      {commitTime: 3 * time.Second, want: true},
		"the manager is gone":      {unreachable: time.Hour},
		"the manager hangs":        {commitTime: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := meta.New[v1.Node]("w")
				s := lateStore{memstore.New(w), time.Now().Add(c.unreachable), c.commitTime}
				failure := recordStop(t.Context(), s, "w")
				o, err := s.Get(t.Context(), w.Key())
				if err != nil {
					t.Fatal(err)
				}
				if got := o.(*v1.Node).Status.Stopped; got != c.want || (failure == nil) != c.want {
					t.Errorf("stopped = %t with error %v, want %t", got, failure, c.want)
				}
			})
		})
	}
}
