package standby

import (
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

const (
	// minSlack is the least time that a copy may take and still be on time.
	minSlack = 10 * time.Second
	// reportTime is left for the report of a late copy to arrive.
	reportTime = time.Second
	// firstRetry is the wait after a failure. It grows with each further one, up to the interval or maxRetry.
	firstRetry = time.Second
	maxRetry   = time.Minute
	// maxFailures in a row let the tasks of a switchover go on where they were.
	maxFailures = 5
)

// Follower is the part of the standby. Its exported fields are what it has on disk.
type Follower struct {
	// Time is that of the whole copy, or zero if there is none.
	Time time.Time
	// Set is the same number for copies of one instant, or 0.
	Set int64
	// Sealed is the turn for which the copy is ready to replace the data, or 0.
	Sealed int64
	// Outdated means that the primary has been allowed to write beyond maxLoss. Save puts it on disk.
	Outdated bool
	Save     func(outdated bool) error

	view     host.Volume
	running  *Round
	ended    Round         // the last one
	fetched  bool          // a copy has come since warren started
	copiedAt time.Duration // the time of that copy
	due      time.Duration
	failures int // in a row
	problem  string
	nearIn   int64 // the turn in which little was left to copy

	quietSince time.Duration // no lease has been granted since then, by anybody
	behind     int64         // of the last request that had one
	warnings   int           // counts the changes of behind
	grants     grants
	silence    silence
}

// Round is one piece of work on the copy.
type Round struct {
	Volume host.Volume
	// Fetch brings the copy up to date, and Seal then makes it ready to replace the data.
	Fetch, Seal bool

	began    time.Duration
	warnings int
}

// Result is how a Round ended.
type Result struct {
	Err error
	// Time, Set and Sealed are what is on disk now, as in Follower.
	Time        time.Time
	Set, Sealed int64
	// Age is how old a copy is that has just been fetched.
	Age time.Duration
	// CaughtUp is the primary's answer to the copy, see Primary.Copied.
	CaughtUp bool
	// TooBusy means that the copy failed only because the writers could not be paused long enough.
	TooBusy bool
}

// sameWork reports whether two views ask the same of a standby.
func sameWork(a, b host.Volume) bool {
	return a.Turn == b.Turn && a.Move == b.Move && a.Standby.Turn == b.Standby.Turn
}

// fellBehind reports whether the primary has asked for a copy between two views, as after its restart or a restore.
func fellBehind(was, is host.Volume) bool {
	return is.Standby.Behind != 0 && is.Standby.Behind != was.Standby.Behind
}

func hasNewSet(was, is host.Volume) bool { return was.Standby.Set != is.Standby.Set }

func (f *Follower) forced() bool {
	return f.view.Move == host.MoveFailOver || f.view.Move == host.MovePromote
}

// fencedAt returns when the last lease has certainly expired. The managers have granted none since they decided on the
// move, which was before this node heard of it.
func (f *Follower) fencedAt() time.Duration {
	if f.view.Standby.MaxLoss == 0 {
		return f.quietSince
	}
	if f.countsFromLastGrant() {
		return f.grants.fencedAt
	}
	return f.quietSince + v1.LeaseWait(v1.StandbyLease)
}

func (f *Follower) mayTakeOver(now time.Duration) bool {
	losesTooMuch := f.Outdated && f.view.Move == host.MoveFailOver
	return f.forced() && !losesTooMuch && now >= f.fencedAt()
}

// see takes a view of the cluster.
func (f *Follower) see(v host.Volume, now time.Duration) {
	if !sameWork(v, f.view) {
		f.quietSince, f.due, f.failures = now, now, 0
	}
	if fellBehind(f.view, v) || hasNewSet(f.view, v) || v.Standby.Every != f.view.Standby.Every {
		f.due = now
	}
	if hasDelegated(f.view, v) {
		f.grants.add(v1.StandbyLease, now) // until then the managers have renewed leases
		f.due = now                        // the offer of a copy has to confirm it
	}
	f.view = v
}

func (f *Follower) isSealed() bool { return f.Sealed != 0 && f.Sealed >= f.view.Turn }

// mustCancel reports whether the running round is of no use any more.
func (f *Follower) mustCancel(now time.Duration) bool {
	obsolete := f.running.Volume.From != f.view.From
	return obsolete || f.mayTakeOver(now) && f.running.Fetch
}

func (f *Follower) begin(fetch, seal bool, now time.Duration) *Round {
	f.running = &Round{Volume: f.view, Fetch: fetch, Seal: seal, began: now, warnings: f.warnings}
	return f.running
}

// Succeed is for a new follower on a node that may have been the primary. Data that it has handed over is at least as
// recent as the last copy that it sent, so its age is known without a date, which other clocks may misjudge.
func (f *Follower) Succeed(p *Primary) { f.fetched, f.copiedAt = p.hasCopy, p.copiedAt }

// Found takes the time of the copy on disk, or zero. That is of the last copy that changed something; later ones are
// only known here.
func (f *Follower) Found(at time.Time) {
	if at.IsZero() || f.Time.IsZero() {
		f.Time = at
	}
}

// End takes the result of the running round.
func (f *Follower) End(res Result, now time.Duration) {
	r := *f.running
	f.running, f.ended, f.Set, f.Sealed = nil, r, res.Set, res.Sealed
	f.Found(res.Time)
	fetched := r.Fetch && res.Err == nil
	if fetched || res.TooBusy {
		f.nearIn = r.Volume.Turn
	}
	every, took := r.Volume.Standby.Every, now-r.began
	if res.Err == nil {
		f.problem, f.failures = "", 0
		f.due = r.began + every
	} else {
		f.problem = res.Err.Error()
		f.failures++
		f.due = now + min(firstRetry*time.Duration(f.failures), every, maxRetry)
	}
	if res.TooBusy {
		f.failures = 0
		f.due = now + max(every, 4*took) // each attempt reads the busy files, which the tasks need the disk for
	}
	isAskedForCopy := r.warnings != f.warnings || fellBehind(r.Volume, f.view) || hasDelegated(r.Volume, f.view)
	if !sameWork(r.Volume, f.view) || hasNewSet(r.Volume, f.view) || isAskedForCopy {
		f.due = now
	}
	if fetched {
		f.Time, f.fetched, f.copiedAt = res.Time, true, now-res.Age
	}
	// A warning that came during the round may be newer than the primary's answer.
	if res.CaughtUp && f.Outdated && r.warnings == f.warnings && f.Save(false) == nil {
		f.Outdated = false
		f.quietSince = now // until then the primary has renewed leases by itself
		f.grants.add(v1.StandbyLease, now)
	}
}

// Renew answers a node that asks for a lease.
func (f *Follower) Renew(node string, r Request, now time.Duration) Verdict {
	sealing := f.running != nil && f.running.Seal
	switch {
	case node != f.view.From:
		return Unknown
	case f.view.Move == host.MovePromote:
		return Refused
	case f.Sealed != 0 || sealing:
		return Unknown // that move may have been cancelled
	}
	if r.Behind != 0 {
		if !f.Outdated && f.Save(true) != nil {
			return Unknown
		}
		f.Outdated = true
		if r.Behind != f.behind {
			f.behind = r.Behind
			f.warnings++
			f.due = now
		}
	}
	f.grants.add(r.Duration(), now)
	f.quietSince, f.silence = now, afterRenewal(r, now)
	return Granted
}

// State returns what the standby has to report.
func (f *Follower) State(now time.Duration) host.VolumeState {
	v := f.view
	report := &host.StandbyState{Copy: v1.StandbyCopy{Turn: v.Standby.Turn, Set: f.Set, Outdated: f.Outdated}}
	wakeAt := func(at time.Duration) {
		if at > now && (report.Again == 0 || at-now < report.Again) {
			report.Again = at - now
		}
	}
	wakeAt(f.due)
	for _, at := range f.silence.changes() {
		wakeAt(at)
	}
	if f.forced() {
		wakeAt(f.fencedAt())
	}
	within := v.Standby.Every + max(minSlack, (v.Standby.Every/4).Round(time.Second))
	lateAt := f.copiedAt + within - reportTime
	hasRecentCopy := f.fetched && !f.Time.IsZero() && now < lateAt
	if hasRecentCopy && !f.forced() {
		report.Copy.Within = meta.Duration(within)
		wakeAt(lateAt)
	} else {
		report.Copy.Time = f.Time.UTC().Truncate(time.Second)
		report.Copy.Message = f.problem
	}
	if f.isSoleGrantor() && f.silence.hasOutlastedLease(now) {
		report.Copy.Message = v1.StandbyLeaseExpired
	}
	done := f.Sealed != 0 && f.Sealed == v.Turn
	near := f.nearIn == v.Turn && f.failures < maxFailures
	state := host.VolumeState{Standby: report, Near: near || done, Done: done}
	if !f.forced() || f.ended.Seal { // that the primary does not answer is no problem of a takeover
		state.Problem = f.problem
	}
	return state
}
