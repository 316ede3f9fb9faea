//go:build e2e

package network

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables"
	"warren.io/warren/runtime/internal/noinotify"
)

// Each report makes a node check its whole network, and the lock is also taken for other network namespaces.
func TestLockOfUnusedIptablesIsIgnored(t *testing.T) {
	isolated(t, func(t *testing.T) {
		if err := unix.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		go func() {
			for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
				_, _ = os.ReadFile("/run/xtables.lock") // missing until the watch begins
			}
		}()
		reports := 0
		err := nftables.WatchLegacy(ctx, func() { reports++ })
		if !errors.Is(err, context.DeadlineExceeded) || reports > 0 {
			t.Errorf("%d reports, want none; the watch ended with %v", reports, err)
		}
	})
}

func TestWatchOfIptablesOutlastsLackOfInotify(t *testing.T) {
	isolated(t, func(t *testing.T) {
		if err := unix.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		ended := make(chan error)
		noinotify.Go(t, func() { ended <- nftables.WatchLegacy(ctx, func() {}) })
		if err := <-ended; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the watch ended with %v, want it to last as long as its context", err)
		}
	})
}
