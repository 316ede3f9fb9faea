package repository

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

func TestHold(t *testing.T) {
	for _, end := range []string{"released", "killed"} {
		now := time.Now()
		m, n := &targettest.Memory{Now: func() time.Time { return now }}, newNode(t, 1, 8)
		n.Recheck = time.Hour
		expect := func(want int) {
			t.Helper()
			if got := len(n.prune(m, 1).Kept); got != want {
				t.Fatalf("%s: %d backups are kept, want %d", end, got, want)
			}
		}
		another := func() Backup {
			n.change(100)
			return n.backup(m).Backup
		}
		b, r := another(), OpenWithKeys(m, clusterKey)
		another()
		ctx, interrupt := context.WithCancel(t.Context())
		release := must(r.Hold(ctx, b))
		must(r.Hold(ctx, b))() // another reader comes and goes
		expect(2)
		another()
		expect(2)
		wantRestorable(t, m, b)

		interrupt()
		if end == "released" {
			release()
		} else {
			now = now.Add(holdLasts)
			another()
		}
		expect(1)
		wantNoGarbage(t, m)
	}
}

func TestHoldIsRenewed(t *testing.T) {
	m := new(targettest.Memory)
	b := newNode(t, 1, 1).backup(m).Backup
	synctest.Test(t, func(t *testing.T) {
		defer must(OpenWithKeys(m, clusterKey).Hold(t.Context(), b))()
		time.Sleep(2 * holdLasts)
		holds := must(newFolder(m, clusterKey.For(Volume, "db")).list(t.Context(), rootsFolder)).holds
		if len(holds) != 1 || time.Since(holds[0].Modified) > renewHoldEvery {
			t.Errorf("holds = %v at %v, want a recent one", holds, time.Now())
		}
	})
}

func TestHoldExpiresOnFullTarget(t *testing.T) {
	for _, lag := range []time.Duration{0, 100 * holdLasts} { // of the target's clock
		for age, want := range map[time.Duration]int{holdLasts - time.Hour: 2, holdLasts + time.Hour: 1} {
			then := time.Now().Add(-age)
			m, n := &targettest.Memory{Now: func() time.Time { return then.Add(-lag) }}, newNode(t, 1, 8)
			n.about.Time = then
			t.Cleanup(must(OpenWithKeys(m, clusterKey).Hold(t.Context(), n.backup(m).Backup)))
			n.change(100)
			n.backup(m)

			m.Capacity = 1
			n.restart()
			n.change(100)
			if _, err := n.try(m); !errors.Is(err, target.ErrFull) {
				t.Fatalf("backup: %v, want a full target", err)
			}
			if got := len(n.prune(m, 1).Kept); got != want {
				t.Errorf("after %s, with a clock that lags by %s: %d backups are kept, want %d", age, lag, got, want)
			}
		}
	}
}
