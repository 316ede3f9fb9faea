package standby

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestStandbyReportsAnExpiredLease(t *testing.T) {
	const renewed = time.Minute
	for name, c := range map[string]struct {
		lease                  time.Duration
		delegation             int64
		answers, asks, reports bool
	}{
		"dead primary":   {lease: shortLease, delegation: 5, asks: true, reports: true},
		"stopped writer": {lease: shortLease, delegation: 5, answers: true, asks: true},
		"revoked":        {lease: shortLease, delegation: -5, asks: true},
		"default lease":  {lease: v1.StandbyLease, delegation: 5},
	} {
		t.Run(name, func(t *testing.T) {
			var f Follower
			v := host.Volume{From: "n1", Move: host.MoveFollow}
			v.Standby = host.Standby{Turn: 1, Every: time.Hour, MaxLoss: 2 * time.Hour, Delegation: c.delegation}
			Next([]Member{{&f, v}}, 0)
			f.Renew("n1", Request{Turn: 1, Lease: c.lease}, renewed)
			f.Offered(5) // too early to prove anything
			f.End(Result{Time: time.Unix(1, 0)}, renewed)
			if wakes := f.State(renewed).Standby.Again == c.lease/2; wakes != c.asks {
				t.Errorf("wakes after half of the lease = %t, want %t", wakes, c.asks)
			}
			if round := Next([]Member{{&f, v}}, renewed+c.lease/2)[0].Start; (round != nil) != c.asks {
				t.Errorf("round = %v, want one: %t", round, c.asks)
			}
			if c.answers {
				f.Offered(5)
			}
			for after, want := range map[time.Duration]bool{c.lease - 1: false, c.lease: c.reports, v1.StandbyLease: false} {
				if got := f.State(renewed+after).Standby.Copy.Message == v1.StandbyLeaseExpired; got != want {
					t.Errorf("reports after %s = %t, want %t", after, got, want)
				}
			}
		})
	}
}
