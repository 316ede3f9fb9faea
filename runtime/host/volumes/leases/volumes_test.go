package leases

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

// grantor confirms every lease, and tells of it.
type grantor struct {
	lifted atomic.Bool
	asked  chan string
}

func (g *grantor) NeedsLease(string) bool { return !g.lifted.Load() }

func (g *grantor) ConfirmWriter(_ context.Context, id string) error {
	select {
	case g.asked <- id:
	default:
	}
	return nil
}

func TestLeaseIsLifted(t *testing.T) {
	table, g := ForDir(filepath.Join(t.TempDir(), "leases")), &grantor{}
	table.SetVolumes(g)
	l := Lease{Task: "db-1-1", For: time.Minute, Volumes: []string{"db-7"}}
	if err := table.Acquire(t.Context(), "db-1-1", l); err != nil || !table.Covers("db-1-1", "db-7") {
		t.Fatalf("the container has no lease: %v", err)
	}
	g.lifted.Store(true)
	if err := table.renew(t.Context(), "db-1-1", l, false); err != nil {
		t.Fatal(err)
	}
	if l, _ = table.Get("db-1-1"); l.Until != forever || table.Covers("db-1-1", "db-7") {
		t.Errorf("lease = %+v, want one that never ends and covers nothing", l)
	}
}

// A container that has lost a lease once must have its next one renewed.
func TestRenewedAfterExpiry(t *testing.T) {
	table, g := ForDir(filepath.Join(t.TempDir(), "leases")), &grantor{asked: make(chan string)}
	table.SetVolumes(g)
	acquire := func(container string, length time.Duration) {
		if err := table.Acquire(t.Context(), container, Lease{For: length, Volumes: []string{container}}); err != nil {
			t.Fatal(err)
		}
	}
	awaitRenewal := func(container string) {
		for timeout := time.After(time.Minute); ; {
			select {
			case id := <-g.asked:
				if id == container {
					return
				}
			case <-timeout:
				t.Fatalf("the lease of %s is not renewed", container)
			}
		}
	}
	acquire("db", 0)
	acquire("pace", 0) // a short lease makes for quick passes
	acquire("other", time.Hour)
	go table.Run(t.Context())
	awaitRenewal("other")
	awaitRenewal("other") // so a whole pass has seen the expired lease
	acquire("db", time.Hour)
	awaitRenewal("db")
	for container := range table.All() { // so that nothing is written while the directory is removed
		if err := table.Release(container); err != nil {
			t.Error(err)
		}
	}
}
