package standby

import (
	"time"

	v1 "warren.io/warren/apis/v1"
)

// silence is how a standby finds out that the primary has lost a short lease. Renewals also end when the last writer
// stops, so it first asks for a copy, which a living primary answers. This only decides when a failover begins: the
// wait for the last lease is the same afterwards.
type silence struct {
	renewedAt time.Duration
	lease     time.Duration // 0 while no renewal is awaited
	hasAsked  bool
}

// afterRenewal returns the silence that begins with a granted request.
func afterRenewal(r Request, now time.Duration) silence {
	if r.Duration() >= v1.StandbyLease {
		return silence{}
	}
	return silence{renewedAt: now, lease: r.Lease}
}

func (s *silence) askAt() time.Duration     { return s.renewedAt + s.lease/2 }
func (s *silence) expiresAt() time.Duration { return s.renewedAt + s.lease }

// staleAt is when a failover could no longer count from the last renewal, so that beginning early would gain little.
func (s *silence) staleAt() time.Duration { return s.renewedAt + v1.StandbyLease }

// ask reports, once for each silence, that a copy is due to see whether the primary lives.
func (s *silence) ask(now time.Duration) bool {
	isDue := s.lease != 0 && !s.hasAsked && now >= s.askAt()
	s.hasAsked = s.hasAsked || isDue
	return isDue
}

// answered notes the offer of a copy. One that was asked for earlier may have been the primary's last act.
func (s *silence) answered() {
	if s.hasAsked {
		*s = silence{}
	}
}

// hasOutlastedLease reports whether the primary has just lost its lease without a sign of life.
func (s *silence) hasOutlastedLease(now time.Duration) bool {
	return s.lease != 0 && now >= s.expiresAt() && now < s.staleAt()
}

// changes returns the times at which the methods above give other results.
func (s *silence) changes() []time.Duration {
	if s.lease == 0 {
		return nil
	}
	return []time.Duration{s.askAt(), s.expiresAt(), s.staleAt()}
}
