package etcd

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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

func TestCutOffOutlastsElections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const lasting = 3 * time.Second
		w := newLeaderWatch(&peers{instance: &instance{log: logr.Discard(), ended: t.Context()}})
		w.current = func() types.ID { return 1 }
		refuse := func(why error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.setRefusal(why)
		}
		cutOff := make(chan error, 1)
		go func() { cutOff <- w.awaitCutOff(t.Context(), lasting) }()
		for range 3 {
			refuse(errors.New("no leader yet"))
			time.Sleep(lasting - time.Millisecond)
			w.poll(nil)
			time.Sleep(lasting)
		}
		if len(cutOff) > 0 {
			t.Fatalf("a slow election counts as a loss: %v", <-cutOff)
		}

		noQuorum := errors.New("no quorum")
		refuse(noQuorum)
		if err := <-cutOff; !errors.Is(err, noQuorum) {
			t.Errorf("got %v, want %v", err, noQuorum)
		}
		began := time.Now()
		if err := w.awaitCutOff(t.Context(), lasting); !errors.Is(err, noQuorum) || time.Since(began) != lasting {
			t.Errorf("a later call returns %v after %s, want the same after %s", err, time.Since(began), lasting)
		}
	})
}
