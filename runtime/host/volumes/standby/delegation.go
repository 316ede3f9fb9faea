package standby

import (
	"cmp"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// The managers renew a lease by answering a read, so nobody knows when they last did. A primary that reaches its
// standby therefore delegates: it puts on record that only the standby's renewals count. A failover can then count from
// the last of those. The safety argument is in hack/design/volumes.md.

const (
	// AnswerTimeout is for the managers and for the standby. It leaves time to ask both within one renewal.
	AnswerTimeout = 2 * time.Second
	// answersPerLease shortens that timeout, so that a short lease outlasts the revocation of its delegation.
	answersPerLease = 6
	// delegationBackoff follows a revocation. It limits the commits that a bad link to the standby causes.
	delegationBackoff = 30 * time.Second
)

// delegation is the primary's side. It ends with the process and with the terms.
type delegation struct {
	number    int64 // as in status.standby.writer.delegation
	revokedAt time.Duration
	lease     time.Duration // host.Standby.Lease
	every     time.Duration // host.Standby.Every
}

func (d *delegation) holds() bool { return d.number > 0 }

func (d *delegation) revoke(now time.Duration) {
	if d.holds() {
		d.number, d.revokedAt = -d.number, now
	}
}

func (d *delegation) revokedWithin(span, now time.Duration) bool {
	return d.number < 0 && now < d.revokedAt+span
}

// Duration returns the length of the lease that is asked for.
func (r Request) Duration() time.Duration { return cmp.Or(r.Lease, v1.StandbyLease) }

// Delegation returns the number for the status, and for the offer of a copy.
func (p *Primary) Delegation(now time.Duration) int64 {
	if p.announced() != 0 { // it may soon renew its leases by itself
		p.delegation.revoke(now)
	}
	return p.delegation.number
}

// WantsToDelegate reports whether the standby should be asked although the managers have granted a lease.
func (p *Primary) WantsToDelegate(now time.Duration) bool {
	d := &p.delegation
	backoff := max(delegationBackoff, d.every) // each delegation costs a copy
	if d.lease == 0 || d.holds() || d.revokedWithin(backoff, now) {
		return false
	}
	return p.Terms.Leased() && p.CaughtUp()
}

// Answered takes the standby's verdict, and reports whether that has begun or revoked a delegation.
func (p *Primary) Answered(r Request, verdict Verdict, now time.Duration) (changed bool) {
	was := p.delegation.number
	switch {
	case r.Turn != p.Terms.Turn || r.Delegation != was: // the answer comes too late
	case verdict != Granted:
		p.delegation.revoke(now)
	case p.WantsToDelegate(now):
		p.delegation.number = p.Token()
	}
	return p.delegation.number != was
}

// Timeout returns how long to wait for the managers, and then for the standby.
func (p *Primary) Timeout(now time.Duration) time.Duration {
	if d := &p.delegation; d.holds() || d.revokedWithin(d.lease, now) {
		return min(AnswerTimeout, d.lease/answersPerLease)
	}
	return AnswerTimeout
}

// isLeftToStandby reports whether a delegation keeps the managers from granting a lease. They have to show the
// revocation itself: if they show nothing, the delegation may still be on its way to them.
func isLeftToStandby(r Request, w v1.StandbyWriter) bool {
	if r.Delegation < 0 {
		return r.Delegation != w.Delegation
	}
	return r.Delegation > 0 || w.Delegation > 0
}

// grants is the standby's side: what it knows of the leases under a delegation.
type grants struct {
	offered  int64         // the delegation that the primary named with its last copy
	last     time.Duration // no lease has begun since then
	fencedAt time.Duration // all have certainly expired by then
}

// add notes a lease that has begun now or earlier.
func (g *grants) add(lease, now time.Duration) {
	g.last, g.fencedAt = now, max(g.fencedAt, now+v1.LeaseWait(lease))
}

// Offered takes the delegation that the primary names when it offers a copy, before that copy is acknowledged.
// The status alone may be that of an earlier process.
func (f *Follower) Offered(delegation int64) {
	f.grants.offered = delegation
	f.silence.answered()
}

// hasDelegated reports whether a delegation has begun between two views.
func hasDelegated(was, is host.Volume) bool {
	return is.Standby.Delegation > 0 && is.Standby.Delegation != was.Standby.Delegation
}

// isSoleGrantor reports whether the primary takes leases only from this node.
func (f *Follower) isSoleGrantor() bool {
	number := f.view.Standby.Delegation
	return number > 0 && number == f.grants.offered
}

// countsFromLastGrant reports whether a failover has to wait only for the leases in f.grants.
func (f *Follower) countsFromLastGrant() bool {
	// If the news comes late, this node may have been cut off, too. The primary then gets the time to return.
	isPrompt := f.quietSince < f.grants.last+v1.LeaseWait(v1.StandbyLease)
	return f.view.Move == host.MoveFailOver && f.isSoleGrantor() && isPrompt
}
