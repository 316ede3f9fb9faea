package delay

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		began := time.Now()
		if ok := Sleep(ctx, time.Minute); !ok || time.Since(began) != time.Minute {
			t.Errorf("a whole sleep: %v after %v", ok, time.Since(began))
		}
		if ok := Sleep(ctx, time.Minute); ok || time.Since(began) != 90*time.Second {
			t.Errorf("an interrupted sleep: %v after %v", ok, time.Since(began))
		}
	})
}

func TestBackoffGrowsAndIsBounded(t *testing.T) {
	const s, limit = time.Second, 2 * time.Minute
	for failures, want := range map[int]time.Duration{0: s, 1: s, 2: 2 * s, 7: 64 * s, 8: limit, 35: limit, 65: limit, math.MaxInt: limit} {
		if got := Backoff(failures, s, limit); got != want {
			t.Errorf("after %d failures: %v, want %v", failures, got, want)
		}
		seen := map[time.Duration]bool{}
		for range 50 {
			got := JitteredBackoff(failures, s, limit)
			if seen[got] = true; got > want || got < want*4/5 {
				t.Errorf("after %d failures, with jitter: %v, want up to a fifth less than %v", failures, got, want)
			}
		}
		if len(seen) == 1 {
			t.Errorf("after %d failures: no jitter", failures)
		}
	}
}
