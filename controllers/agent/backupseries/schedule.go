package backupseries

import (
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

const (
	// A target is checked at least this often. Traffic to a server may cost money.
	checkNodeEvery   = time.Minute
	checkServerEvery = time.Hour
	// changePause is the time between two backups while users keep changing the site.
	changePause = time.Minute
	// The pause after a failure doubles. That of a backup grows up to an hour, because each attempt pauses tasks.
	firstRetry     = 2 * time.Second
	maxCheckRetry  = 5 * time.Minute
	maxBackupRetry = time.Hour
	// maxHold is how long a first backup waits for manifests, which may be suspended.
	maxHold = 10 * time.Minute
	// overdueAfter is how much longer than the interval a round may take.
	overdueAfter = 10 * time.Minute
)

const (
	reasonFailed  = "BackupFailed"
	reasonOverdue = "Overdue"
	reasonLost    = "BackupsLost"
)

// inputs are what a round does not survive a change of.
type inputs struct {
	uid        int64
	sealedFrom string
	bandwidth  meta.Bytes
	present    bool
}

// schedule is the memory of a series. It is not stored, since a round that finds no change must write nothing.
type schedule struct {
	inputs

	round  *Round // that runs
	number int
	began  time.Time

	checked       time.Time // zero before the first outcome
	found         v1.BackupInventory
	newest        string // the ID that the target should have
	loss          string // a warning that is yet to be reported
	unavailable   error
	checkFailures int

	attempted       time.Time // zero if a backup is due
	failure         string
	backupFailures  int
	request, digest string
}

// newSchedule continues from the last report, so that a restart neither adds a backup nor hides a failure.
func newSchedule(in inputs, series *v1.BackupSeries) *schedule {
	st := &series.Status
	s := &schedule{inputs: in, newest: st.Found.ID, attempted: st.Found.Time, request: st.Request, digest: st.Digest}
	if c := st.Conditions.Find(v1.ConditionBackedUp); c.Status == meta.False && in.present {
		s.failure, s.attempted = c.Message, time.Time{}
	}
	return s
}

// next returns the time until the next round, and whether that makes a backup.
func (s *schedule) next(series *v1.BackupSeries, src source, now time.Time) (wait time.Duration, backUp bool) {
	spec, every := &series.Spec, time.Duration(series.Spec.Every)
	checkEvery := checkServerEvery
	if spec.StoredOn != "" {
		checkEvery = checkNodeEvery
	}
	check := remaining(s.checked, checkEvery, now)
	switch {
	case src.present && spec.Request != s.request:
		return 0, true
	case s.checked.IsZero():
		return 0, false
	case s.unavailable != nil: // no task is paused for a backup that has nowhere to go
		return remaining(s.checked, min(backoff(s.checkFailures), maxCheckRetry, checkEvery, every), now), false
	case !src.present:
		return check, false
	case s.found.Backups == 0 && src.awaited != "":
		return min(check, src.delay), false
	case s.backupFailures > 0:
		every = min(every, backoff(s.backupFailures), maxBackupRetry)
	case spec.Digest != s.digest:
		every = min(every, changePause)
	}
	backup := remaining(s.attempted, every, now)
	return min(backup, check), backup <= max(check, 0)
}

// remaining returns what is left of a pause. One that begins in the future comes from a wrong clock, and is over.
func remaining(from time.Time, pause time.Duration, now time.Time) time.Duration {
	if from.IsZero() || from.After(now) {
		return 0
	}
	return pause - now.Sub(from)
}

func backoff(failures int) time.Duration { return firstRetry << min(failures-1, 16) }

func (s *schedule) begin(r Round, number int, now time.Time) {
	s.round, s.number, s.began = &r, number, now
}

func (s *schedule) end(o Outcome, now time.Time) {
	round := s.round
	s.round = nil
	s.checked, s.found, s.unavailable = now, o.Found, o.Unavailable
	if round.BackUp {
		s.endBackup(&round.Series.Spec, o.Failed, now)
	}
	if o.Unavailable != nil {
		s.checkFailures++
		return
	}
	if o.WasEmpty && s.newest != "" {
		s.loss = "the earlier backups have vanished from the target"
		if o.Unreadable > 0 {
			s.loss = "the earlier backups are gone or do not open; if the passphrase in the Secret has changed, " +
				"put the old one back or keep both"
		}
	}
	lost := o.Found.ID != s.newest || o.Found.Backups == 0
	if lost && !round.BackUp && s.backupFailures == 0 {
		s.attempted = time.Time{}
	}
	s.newest, s.checkFailures = o.Found.ID, 0
}

func (s *schedule) endBackup(spec *v1.BackupSeriesSpec, err error, now time.Time) {
	s.request = spec.Request
	if err != nil {
		s.attempted, s.failure = now, err.Error()
		s.backupFailures++
		return
	}
	s.attempted, s.digest = s.began, spec.Digest
	s.failure, s.backupFailures = "", 0
}

func (s *schedule) report(tx *control.Tx, series *v1.BackupSeries, src source) {
	c := meta.Condition{Type: v1.ConditionBackedUp, Status: meta.False}
	limit := time.Duration(series.Spec.Every) + overdueAfter
	switch {
	case s.round != nil && tx.Now().Sub(s.began) > limit:
		c.Reason, c.Message = reasonOverdue, "a backup has been running for more than "+meta.Duration(limit).String()
	case s.checked.IsZero():
		return
	case s.unavailable != nil:
		c.Reason, c.Message = v1.ReasonBackupUnavailable, s.unavailable.Error()
	case s.failure != "":
		c.Reason, c.Message = reasonFailed, s.failure
	case s.found.Backups > 0:
		c.Status, c.Reason, c.Message = meta.True, "BackedUp", "the last backup is complete"
	case src.awaited != "":
		c.Status, c.Reason, c.Message = meta.Unknown, "Waiting", "the first backup waits for "+src.awaited
	default:
		c.Status, c.Reason, c.Message = meta.Unknown, "Running", "the first backup is running"
	}
	if c.Status == meta.False && series.Status.Conditions.Find(c.Type).Status != meta.False {
		tx.Warn(series, c.Reason, "%s", c.Message)
	}
	if s.loss != "" {
		tx.Warn(series, reasonLost, "%s", s.loss)
		s.loss = ""
	}
	control.Modify(tx, series, func(series *v1.BackupSeries) {
		st := &series.Status
		st.Found, st.SealedFrom, st.Request, st.Digest = s.found, s.sealedFrom, s.request, s.digest
		st.Conditions = st.Conditions.With(c, tx.Now())
	})
}
