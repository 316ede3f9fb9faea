package volumes

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/host/volumes/standby"
)

func TestShortLeaseOfTheStandby(t *testing.T) {
	n1, n2, l := pairOf(t, time.Hour)
	v := n1.view(l, 0, "")
	v.Standby.Lease = 15 * time.Second
	n1.await(v, isMade)
	counting, dial, dials := *n1.standbys.peers.Load(), n1.standbys.peers.Load().Dial, 0
	counting.Dial = func(ctx context.Context, node string) (net.Conn, error) {
		dials++
		return dial(ctx, node)
	}
	n1.standbys.peers.Store(&counting)
	table := leases.ForDir(filepath.Join(t.TempDir(), "leases"))
	table.SetVolumes(n1.Store)
	for _, want := range []time.Duration{v1.StandbyLease, v.Standby.Lease} { // the first answer begins the delegation
		if err := table.Acquire(t.Context(), "db", leases.Lease{For: v1.StandbyLease, Volumes: []string{"db-7"}}); err != nil {
			t.Fatal(err)
		}
		if got, _ := table.Get("db"); got.Length() != want || got.Until > leases.BootTime()+want {
			t.Errorf("lease = %+v, want one of %s", got, want)
		}
	}
	if dials != 1 {
		t.Errorf("two leases took %d connections, want 1", dials)
	}

	number := n1.await(v, isMade).Standby.Writer.Delegation
	n2.stop()
	n1.standbys.askForLease(t.Context(), "n2", "db-7", standby.Request{Turn: l.turn, Delegation: number})
	if got := n1.await(v, isMade).Standby.Writer.Delegation; number <= 0 || got != -number {
		t.Errorf("delegation %d is %d without the standby, want it revoked", number, got)
	}
}

// TestFirstLeaseDoesNotWaitForTheOldNode: after a failover the standby is the dead node, and the writer may ask for its
// lease just before the managers have recorded that this is behind.
func TestFirstLeaseDoesNotWaitForTheOldNode(t *testing.T) {
	n1, _, l := pairOf(t, time.Hour)
	l.standby, l.turn = "dead", l.turn+1
	n1.await(n1.view(l, 0, ""), isMade)
	var isRecorded atomic.Bool
	var dialEnded error
	peers := *n1.standbys.peers.Load()
	peers.Confirm = func(context.Context, string, standby.Request) standby.Verdict {
		if isRecorded.Load() {
			return standby.Granted
		}
		return standby.Unknown
	}
	peers.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		isRecorded.Store(true)
		<-ctx.Done()
		dialEnded = ctx.Err()
		return nil, dialEnded
	}
	n1.standbys.peers.Store(&peers)
	if _, err := n1.standbys.confirmWriter(t.Context(), "db-7", false); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(dialEnded, context.Canceled) {
		t.Errorf("the call to the old node has ended with %v, want it canceled", dialEnded)
	}
}
