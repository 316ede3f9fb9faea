package etcd

import (
	"context"
	"slices"
	"time"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// Modes says which parts the members play. Without it, all vote and any may keep the lead.
type Modes interface {
	// IsWitness reports whether this member should lead only while no preferred one can.
	IsWitness() bool
	// IsPreferred reports whether a member should lead rather than a witness.
	IsPreferred(name string) bool
	// AwaitVote returns when this member may ask for a vote, or ctx has ended.
	AwaitVote(ctx context.Context, s store.Store)
}

// A witness waits longer each time that a member does not keep the lead for offerProbation.
const (
	firstOfferDelay = 10 * time.Second
	maxOfferDelay   = 10 * time.Minute
	offerProbation  = time.Minute
)

// offer is the history of a witness's attempts to give the lead to one member.
type offer struct {
	attempts int
	next     time.Time // when it may try again
}

// madeAt returns the history with one more attempt.
func (o offer) madeAt(now time.Time) offer {
	if now.Sub(o.next) > offerProbation {
		o.attempts = 0
	}
	o.attempts++
	o.next = now.Add(delay.Backoff(o.attempts, firstOfferDelay, maxOfferDelay))
	return o
}

// yieldIfWitness gives the lead of a witness to a preferred member, and reports whether one has taken it.
func (l *Leadership) yieldIfWitness(ctx context.Context) bool {
	if l.config.Modes == nil || !l.config.Modes.IsWitness() || !l.leads() {
		return false
	}
	candidates := slices.DeleteFunc(l.peers.others(), func(m Member) bool {
		return m.Learner || !l.config.Modes.IsPreferred(m.Name) || time.Now().Before(l.offers[m.Name].next)
	})
	for _, m := range l.peers.probe(ctx, candidates) {
		if !m.Reachable {
			continue
		}
		l.offers[m.Name] = l.offers[m.Name].madeAt(time.Now())
		err := l.peers.handOver(ctx, []Member{m})
		if err == nil {
			l.log.Info("This witness has handed the lead over", "to", m.Name)
			return true
		}
		l.log.Info("Cannot transfer leadership", "to", m.Name, "cause", err.Error())
	}
	return false
}

// preferredFirst orders members by who should get the lead.
func (p *peers) preferredFirst(members []Member) []Member {
	var preferred, rest []Member
	for _, m := range members {
		if p.config.Modes != nil && p.config.Modes.IsPreferred(m.Name) {
			preferred = append(preferred, m)
		} else {
			rest = append(rest, m)
		}
	}
	return append(preferred, rest...)
}
