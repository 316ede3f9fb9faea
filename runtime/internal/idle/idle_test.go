package idle

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestChecksShareWakeUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 61*time.Second)
		defer cancel()
		var checks sync.WaitGroup
		var mu sync.Mutex
		wakeUps := map[int64]bool{}
		for _, interval := range []time.Duration{5 * time.Second, 5 * time.Second, 10 * time.Second, 15 * time.Second} {
			<-time.After(70 * time.Millisecond) // the parts of a node start one by one
			checks.Go(func() {
				for last := time.Now(); Wait(ctx, interval); last = time.Now() {
					if waited := time.Since(last); waited > interval {
						t.Errorf("waited %s, want at most %s", waited, interval)
					}
					mu.Lock()
					wakeUps[time.Now().UnixNano()] = true
					mu.Unlock()
				}
			})
		}
		checks.Wait()
		if len(wakeUps) != 12 {
			t.Errorf("%d wake-ups in a minute, want 12", len(wakeUps))
		}
	})
}

func TestTrimsAreRare(t *testing.T) {
	for name, c := range map[string]struct {
		live      uint64   // MiB
		allocated []uint64 // MiB in each interval
		want      int
	}{
		"idle":             {10, []uint64{0, 1, 0, 1}, 0},
		"always busy":      {10, []uint64{50, 50, 50, 50}, 0},
		"one burst":        {10, []uint64{50, 50, 0, 0, 0}, 1},
		"two bursts":       {10, []uint64{50, 0, 50, 0}, 2},
		"small bursts":     {10, []uint64{15, 0, 15, 0, 15, 0}, 1},
		"large live heaps": {200, []uint64{50, 0, 50, 0}, 0},
	} {
		var b burst
		var total uint64
		trims := 0
		for _, n := range c.allocated {
			total += n
			if b.isOver(total<<20, c.live<<20) {
				trims++
			}
		}
		if trims != c.want {
			t.Errorf("%s: %d trims, want %d", name, trims, c.want)
		}
	}
}
