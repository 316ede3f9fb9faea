package standby

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

const shortLease = 6 * time.Second

func TestManagersWaitForTheRevocation(t *testing.T) {
	for name, c := range map[string]struct {
		own, onRecord int64
		want          Verdict
	}{
		"never delegated":            {0, 0, Granted},
		"delegation on its way":      {5, 0, Deferred},
		"delegated":                  {5, 5, Deferred},
		"revocation on its way":      {-5, 5, Deferred},
		"an earlier revocation":      {-5, -4, Deferred},
		"both on their way":          {-5, 0, Deferred},
		"left by an earlier process": {0, 5, Deferred},
		"revoked":                    {-5, -5, Granted},
	} {
		v := meta.New[v1.Volume]("db")
		v.Metadata.UID, v.Status.Node, v.Status.Standby.Writer.Delegation = 7, "n1", c.onRecord
		if got := Confirm(v, "db-7", "n1", Request{Delegation: c.own}); got != c.want {
			t.Errorf("%s: verdict = %q, want %q", name, got, c.want)
		}
	}
}

func TestDelegationFollowsTheStandby(t *testing.T) {
	p := newPrimary(Terms{Turn: 1, Node: "n2", MaxLoss: time.Hour})
	p.Copied(1, 0, 0)
	view := host.Standby{Turn: 1, WriterTurn: 1, Every: 2 * time.Minute}
	answer := func(r Request, verdict Verdict, now time.Duration, want int64) {
		t.Helper()
		p.Answered(r, verdict, now)
		if got := p.Report(view, now, nil, true).Delegation; got != want {
			t.Fatalf("delegation = %d, want %d", got, want)
		}
		if lease := p.Request(now).Duration(); (lease == shortLease) != (want > 0) {
			t.Fatalf("delegation %d has a lease of %s", want, lease)
		}
	}
	first := p.Request(0)
	view.Lease = shortLease
	answer(first, Granted, 0, 0) // it has not heard yet how long a lease is
	answer(first, Granted, 0, 101)
	answer(first, Unknown, 0, 101) // late
	answer(p.Request(0), Unknown, 0, -101)
	answer(p.Request(time.Second), Granted, time.Second, -101)
	answer(p.Request(time.Minute), Granted, time.Minute, -101)
	answer(p.Request(view.Every), Granted, view.Every, 102)
	answer(p.Request(time.Hour), Granted, time.Hour, -102) // behind
	view.Lease = 0
	answer(p.Request(time.Hour), Granted, time.Hour, 0)
}

func TestWhenTheLastLeaseEnds(t *testing.T) {
	const granted, seen = time.Minute, time.Minute + 8*time.Second
	full := v1.LeaseWait(v1.StandbyLease)
	for name, c := range map[string]struct {
		onRecord, offered int64
		move              host.MoveStep
		want              time.Duration
	}{
		"delegated":                   {5, 5, host.MoveFailOver, granted + v1.LeaseWait(shortLease)},
		"revoked":                     {-5, 5, host.MoveFailOver, seen + full},
		"revoked and delegated again": {6, 6, host.MoveFailOver, seen + full},
		"not offered by the primary":  {5, 0, host.MoveFailOver, seen + full},
		"not on record":               {0, 5, host.MoveFailOver, seen + full},
		"promotion":                   {5, 5, host.MovePromote, seen + full},
	} {
		var f Follower
		v := host.Volume{From: "n1", Move: host.MoveFollow, Standby: host.Standby{Turn: 1, MaxLoss: time.Hour, Delegation: 5}}
		Next([]Member{{&f, v}}, 0)
		f.Renew("n1", Request{Turn: 1, Lease: shortLease}, granted)
		f.Offered(c.offered)
		v.Turn, v.Move, v.Standby.Delegation = 2, c.move, c.onRecord
		Next([]Member{{&f, v}}, seen)
		if got := f.fencedAt(); got != c.want {
			t.Errorf("%s: fenced at %s, want %s", name, got, c.want)
		}
	}
}
