package membership

import (
	"maps"
	"slices"
	"testing"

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
