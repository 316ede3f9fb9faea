package membership

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/stall"
)

func TestStalledManagerDropsOnlyItsOwnHeartbeat(t *testing.T) {
	defer stall.Set(false)
	for stalled, want := range map[bool][]string{false: {"manager", "worker"}, true: {"worker"}} {
		h := newHeartbeats(newConnections(&Member{Env: Env{Self: &Self{Name: "manager"}}}))
		h.IsLeader = func() bool { return false }
		h.stalled = func() bool { return true } // etcd also waits for a disk that is merely slow
		stall.Set(stalled)
		h.RecordHeartbeat("manager", 1)
		h.RecordHeartbeat("worker", 1)
		if got := slices.Sorted(maps.Keys(h.pending)); !slices.Equal(got, want) {
			t.Errorf("stalled = %t: relays %q, want %q", stalled, got, want)
		}
	}
}

func TestFailedRelayIsRepeatedWhileItIsNews(t *testing.T) {
	h := newHeartbeats(newConnections(&Member{Env: Env{Self: &Self{Name: "manager"}}}))
	h.IsLeader = func() bool { return false }
	h.RecordHeartbeat("dead", 1)
	h.RecordHeartbeat("alive", 1)
	h.heard["dead"] = time.Now().Add(-time.Hour)
	failed := maps.Clone(h.pending)
	clear(h.pending)
	h.requeue(failed, time.Now().Add(-time.Minute))
	if want := map[string]int64{"alive": 1}; !maps.Equal(h.pending, want) {
		t.Errorf("pending = %v, want %v", h.pending, want)
	}
}

func TestSlowLeaderHearsOfANodeBeforeItIsSuspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHeartbeats(newConnections(&Member{Env: Env{Self: &Self{Name: "manager"}}}))
		h.IsLeader, h.Interval = func() bool { return false }, func() time.Duration { return 0 }
		const latency = relayTimeout * 5 / 4
		delivered := make(chan time.Time, 1)
		go h.relay(t.Context(), func(_ context.Context, _ map[string]int64, timeout time.Duration) error {
			<-time.After(min(latency, timeout))
			if timeout < latency {
				return context.DeadlineExceeded
			}
			delivered <- time.Now()
			return nil
		})
		sent := time.Now()
		h.RecordHeartbeat("worker", 0)
		if took, most := (<-delivered).Sub(sent), v1.DefaultSuspectAfter-v1.DefaultHeartbeat; took >= most {
			t.Errorf("the heartbeat has taken %s, want less than %s", took, most)
		}
	})
}
