package membership

import (
	"maps"
	"slices"
	"testing"
	"time"

	"warren.io/warren/runtime/internal/machine/stall"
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
