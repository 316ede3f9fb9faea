package backupseries

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/schedule"
)

const (
	// A target is checked at least this often. Traffic to a server may cost money.
	checkNodeEvery   = time.Minute
	checkServerEvery = time.Hour
	// changePause is the time between two backups while users keep changing the site.
	changePause = time.Minute
	// maxHold is how long a first backup waits for manifests, which may be suspended.
	maxHold = 10 * time.Minute
	// overdueAfter is how much longer than the interval a round may take.
	overdueAfter = 10 * time.Minute
)

const (
	reasonFailed     = "BackupFailed"
	reasonOverdue    = "Overdue"
	reasonUnreadable = "BackupsUnreadable"
	// The assessment knows these four.
	reasonLost           = "BackupsLost" // also the type of its condition
	reasonArchived       = "Archived"
	reasonBucketSettings = "BucketSettings"
	reasonOtherCluster   = "OtherCluster" // also the type of its condition
)

// inputs are what a round does not survive a change of.
type inputs struct {
	uid        int64
	sealedFrom string
	bandwidth  meta.Bytes
	present    bool
}

// seriesState is the memory of a series.
type seriesState struct {
	inputs
	schedule.Schedule
	schedule.Runner[Outcome]
	round Round // the last one that began

	found       v1.BackupInventory
	newest      string // the ID that the target should have
	warning     string // yet to be reported
	loss        string // stays as long as the series
	others      string // likewise
	unavailable error
	archived    bool
	advice      string

	last            time.Time // zero if a backup is due
	failure         string
	request, digest string
}

// newState continues from the last report, so that a restart neither adds a backup nor hides a failure.
func newState(in inputs, series *v1.BackupSeries) *seriesState {
	st := &series.Status
	s := &seriesState{inputs: in, newest: st.Found.ID, last: st.Found.Time, request: st.Request, digest: st.Digest}
	c := st.Conditions.Find(v1.ConditionBackedUp)
	if failed := c.Status == meta.False && c.Reason != reasonArchived; failed && in.present {
		s.failure, s.last = c.Message, time.Time{}
	}
	return s
}

func (s *seriesState) plan(spec *v1.BackupSeriesSpec, src source) schedule.Plan {
	p := schedule.Plan{Every: time.Duration(spec.Every), CheckEvery: checkServerEvery, Last: s.last}
	p.Requested = src.present && spec.Request != s.request
	if spec.StoredOn != "" {
		p.CheckEvery = checkNodeEvery
	}
	failing := s.unavailable != nil || s.HasFailed()
	switch {
	case !src.present:
		p.Hold = p.CheckEvery
	case s.found.Backups == 0 && src.awaited != "":
		p.Hold = src.delay
	case spec.Digest != s.digest && !failing:
		p.Every = min(p.Every, changePause)
	}
	return p
}

func (s *seriesState) end(o Outcome, now time.Time) {
	s.found, s.unavailable = o.Found, o.Unavailable
	s.archived, s.advice = o.Archived, o.Advice
	s.others = cmp.Or(s.others, o.OtherClusters)
	s.Checked(now, o.Unavailable == nil)
	if s.round.BackUp {
		s.endBackup(&s.round.Series.Spec, o.Failed, now)
	}
	if o.Unavailable != nil {
		return
	}
	switch emptied := o.WasEmpty && s.newest != ""; {
	case emptied && o.Unreadable > 0:
		s.warning = "the earlier backups do not open; if the passphrase in the Secret has changed, keep the old one to restore them"
	case emptied && !o.Watched && o.Found.Foreign == 0: // all that a node can tell at its first look
		s.loss = "the earlier backups have vanished from the target"
	}
	if o.Lost > 0 {
		s.loss = fmt.Sprintf("%d of the backups vanished from the target without being pruned", o.Lost)
	}
	lost := o.Found.ID != s.newest || o.Found.Backups == 0
	if lost && !s.round.BackUp && !o.Archived {
		s.last = time.Time{}
	}
	s.newest = o.Found.ID
}

func (s *seriesState) endBackup(spec *v1.BackupSeriesSpec, err error, now time.Time) {
	s.request = spec.Request
	s.Attempted(s.Began, now, err == nil)
	if err != nil {
		s.failure = err.Error()
		return
	}
	s.last, s.digest, s.failure = s.Began, spec.Digest, ""
}

func (s *seriesState) report(tx *control.Tx, series *v1.BackupSeries, src source) {
	c := meta.Condition{Type: v1.ConditionBackedUp, Status: meta.False}
	limit := time.Duration(series.Spec.Every) + overdueAfter
	switch {
	case s.Running() && tx.Now().Sub(s.Began) > limit:
		c.Reason, c.Message = reasonOverdue, "a backup has been running for more than "+meta.Duration(limit).String()
	case !s.WasChecked():
		return
	case s.unavailable != nil:
		c.Reason, c.Message = v1.ReasonBackupUnavailable, s.unavailable.Error()
	case s.failure != "":
		c.Reason, c.Message = reasonFailed, s.failure
	case s.archived:
		c.Reason = reasonArchived
		c.Message = "the newest backup cannot be read, because its data is in an archive storage class, such as GLACIER; " +
			"exempt the backups from the bucket's lifecycle rule, then send the data again: warrenctl backup run " + series.Spec.Target
	case s.found.Backups > 0 && s.advice != "":
		c.Status, c.Reason, c.Message = meta.True, reasonBucketSettings, s.advice
	case s.found.Backups > 0:
		c.Status, c.Reason, c.Message = meta.True, "BackedUp", "the last backup is complete"
	case src.awaited != "":
		c.Status, c.Reason, c.Message = meta.Unknown, "Waiting", "the first backup waits for "+src.awaited
	default:
		c.Status, c.Reason, c.Message = meta.Unknown, "Running", "the first backup is running"
	}
	was := series.Status.Conditions.Find(c.Type)
	newFailure := c.Status == meta.False && was.Status != meta.False
	newAdvice := c.Reason == reasonBucketSettings && c.Message != was.Message
	if newFailure || newAdvice {
		tx.Warn(series, c.Reason, "%s", c.Message)
	}
	if s.warning != "" {
		tx.Warn(series, reasonUnreadable, "%s", s.warning)
		s.warning = ""
	}
	if s.loss != "" && s.loss != series.Status.Conditions.Find(reasonLost).Message {
		tx.Warn(series, reasonLost, "%s", s.loss)
	}
	others := meta.Condition{Type: reasonOtherCluster, Status: meta.True, Reason: reasonOtherCluster,
		Message: "before this cluster's first backup, the target had those of cluster " + s.others}
	foundOthers := s.others != "" && series.Status.Conditions.Find(others.Type).Status != meta.True
	if foundOthers {
		tx.Warn(series, others.Reason, "%s", others.Message)
	}
	control.Modify(tx, series, func(series *v1.BackupSeries) {
		st := &series.Status
		st.Found, st.SealedFrom, st.Request, st.Digest = s.found, s.sealedFrom, s.request, s.digest
		st.Conditions = st.Conditions.With(c, tx.Now())
		if foundOthers {
			st.Conditions = st.Conditions.With(others, tx.Now())
		}
		if s.loss != "" {
			lost := meta.Condition{Type: reasonLost, Status: meta.True, Reason: reasonLost, Message: s.loss}
			st.Conditions = st.Conditions.With(lost, tx.Now())
		}
	})
}
