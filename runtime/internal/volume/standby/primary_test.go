package standby

import (
	"testing"
	"time"
)

func TestOnlyALaterCopyHasTheRestore(t *testing.T) {
	p := &Primary{
		Terms: Terms{Turn: 1, Node: "n2", MaxLoss: time.Hour},
		Save:  func(Terms) error { return nil },
		Token: func() int64 { return 5 },
	}
	copied := func(at, now time.Duration, wantBehind int64) {
		t.Helper()
		p.Copied(1, at, now)
		if got := p.Request(now).Behind; got != wantBehind {
			t.Errorf("after a copy of %s, acknowledged at %s: behind = %d, want %d", at, now, got, wantBehind)
		}
	}
	if err := p.BeginReplace(); err != nil {
		t.Fatal(err)
	}
	copied(time.Second, 2*time.Second, -5)
	p.EndReplace(4 * time.Second)
	copied(3*time.Second, 5*time.Second, -5)
	copied(6*time.Second, 2*time.Hour, 5) // it has the restore, but lacks more than maxLoss
	copied(2*time.Hour, 2*time.Hour, 0)
}
