package etcd

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/go-logr/logr"
	"go.etcd.io/etcd/client/pkg/v3/types"
)

// TestLeaderReturnsBetweenPolls has a busy follower lose its leader for a moment, which only a request notices.
func TestLeaderReturnsBetweenPolls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var leader atomic.Uint64
		w := newLeaderWatch(&peers{instance: &instance{log: logr.Discard(), ended: t.Context()}})
		w.current = func() types.ID { return types.ID(leader.Load()) }
		leader.Store(1)
		w.poll(nil)

		leader.Store(0)
		admitted := make(chan context.Context, 1)
		go func() {
			if ctx, _, err := w.awaitLeader(t.Context()); err == nil {
				admitted <- ctx
			}
		}()
		if synctest.Wait(); len(admitted) > 0 {
			t.Fatal("a request was admitted without a leader")
		}

		leader.Store(1)
		w.poll(nil)
		if synctest.Wait(); len(admitted) == 0 {
			t.Fatal("the request still waits although the leader is back")
		}
		if err := (<-admitted).Err(); err != nil {
			t.Errorf("the request was ended although the leader is the same: %v", err)
		}
	})
}
