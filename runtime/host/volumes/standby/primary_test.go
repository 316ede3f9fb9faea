package standby

import (
	"cmp"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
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
	if err := p.BeginReplace(false); err != nil {
		t.Fatal(err)
	}
	copied(time.Second, 2*time.Second, -5)
	p.EndReplace(4 * time.Second)
	copied(3*time.Second, 5*time.Second, -5)
	copied(6*time.Second, 2*time.Hour, 5) // it has the restore, but lacks more than maxLoss
	copied(2*time.Hour, 2*time.Hour, 0)
}

func newPrimary(terms Terms) *Primary {
	tokens := int64(100)
	return &Primary{Terms: terms, Save: func(Terms) error { return nil }, Token: func() int64 { tokens++; return tokens }}
}

func TestAbortedRestoreChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		onRecord          int64
		lease, wantBehind bool
	}{
		"recent copy":                    {},
		"behind before a restart":        {onRecord: 7, wantBehind: true},
		"lease beyond maxLoss meanwhile": {lease: true, wantBehind: true},
	} {
		before := Terms{Turn: 1, Node: "n2", MaxLoss: time.Minute}
		p, view := newPrimary(before), host.Standby{Turn: 1, Node: "n2", WriterTurn: 1, Behind: c.onRecord}
		for range 2 {
			if err := p.BeginReplace(true); err != nil {
				t.Fatal(err)
			}
			view.Behind = p.Report(view, time.Hour, nil, true).Behind
			if c.lease {
				p.Request(time.Hour)
			}
			if err := p.AbortReplace(before); err != nil {
				t.Fatal(err)
			}
			p.EndReplace(time.Hour)
		}
		if got := p.Report(view, time.Hour, nil, true).Behind; got < 0 || (got > 0) != c.wantBehind || p.Terms != before {
			t.Errorf("%s: behind = %d with %+v, want behind: %t", name, got, p.Terms, c.wantBehind)
		}
	}
}

// The former node has reported a restore that its standby has not copied.
func TestFirstReportOnAnotherNode(t *testing.T) {
	for name, c := range map[string]struct {
		standby        string
		turn, failover int64
		wantSign       int
	}{
		"switchover":                         {standby: "n1", turn: 4},
		"move to a third node":               {standby: "n2", turn: 4, wantSign: -1},
		"move after a cancelled switchover":  {standby: "n1", turn: 8, wantSign: -1},
		"promotion in place of a switchover": {standby: "n1", turn: 16, failover: 15, wantSign: 1},
	} {
		p := newPrimary(Terms{})
		p.Received(Round{Volume: host.Volume{From: "n1", Turn: 3, Move: host.MoveFinish}}, 0)
		view := host.Standby{Node: c.standby, Turn: 20, MaxLoss: time.Minute, Failover: c.failover, WriterTurn: 10, Behind: -7}
		if err := p.Accept(host.Volume{Turn: c.turn, Standby: view}); err != nil {
			t.Fatal(err)
		}
		if got := p.Report(view, time.Second, nil, true).Behind; cmp.Compare(got, 0) != c.wantSign {
			t.Errorf("%s: behind = %d, want the sign %d", name, got, c.wantSign)
		}
		if p.Request(time.Minute).Behind == 0 {
			t.Errorf("%s: a lease beyond maxLoss is not announced", name)
		}
	}
}
