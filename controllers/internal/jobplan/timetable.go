package jobplan

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// This file decides the runs of a CronJob. The leader uses it, and so does the node to which a CronJob is bound.

// timetableRecheck is the longest wait. Timers do not notice that the clock was set, or that the machine slept.
const timetableRecheck = time.Minute

// maxSkew is how far a clock may go back without counting as wrong, as it does when another manager leads.
const maxSkew = 5 * time.Minute

// Timetable is what a decision is based on.
type Timetable struct {
	CronJob *v1.CronJob
	Record  v1.RunRecord
	Now     time.Time
	// Active is the number of its jobs that have not finished.
	Active int
	// Refuse returns why the run of a time cannot start, or "".
	Refuse func(scheduled time.Time) v1.MissReason
}

// TimetableDecision is what happens now. The run may start only together with the record, or after that is durable.
type TimetableDecision struct {
	Record v1.RunRecord
	// Start is the scheduled time of the run that starts, or zero. With Replace, the active jobs are deleted.
	Start   time.Time
	Replace bool
	// After is when to decide again, or 0 if only a change matters.
	After time.Duration
	// Clock says what is wrong with the clock, if that keeps runs from starting.
	Clock string
}

type runDecider struct {
	Timetable
	TimetableDecision
	schedule v1.Schedule // that of the record
	// mayPostpone is set if the latest run waits for the previous job, instead of being skipped.
	mayPostpone bool
}

// DecideRuns deals with all scheduled times up to now: the latest starts if it may, and the others are recorded as missed.
func DecideRuns(in Timetable) (TimetableDecision, error) {
	spec := &in.CronJob.Spec
	wanted, err := v1.ParseSchedule(spec.Schedule, spec.TimeZone)
	if err != nil {
		return TimetableDecision{}, err
	}
	if in.Now = in.Now.UTC(); !meta.IsClockSetForCronJobs(in.Now) {
		return TimetableDecision{Record: in.Record, After: timetableRecheck, Clock: "the clock is not set: it shows a year before 2025"}, nil
	}
	d := &runDecider{Timetable: in, TimetableDecision: TimetableDecision{Record: BeginRun(in.CronJob, in.Record, in.Now)}}
	r := &d.TimetableDecision.Record
	if d.schedule, err = v1.ParseSchedule(r.Schedule, r.TimeZone); err != nil {
		d.schedule = wanted
	}
	if r.Cursor.Sub(in.Now) > maxSkew {
		d.rewind()
	}
	changed := r.Schedule != spec.Schedule || r.TimeZone != spec.TimeZone
	d.mayPostpone = in.Active > 0 && startsLate(in.CronJob) && !changed
	if !spec.Suspend && !(changed && r.Suspended) {
		d.catchUp()
	}
	if changed { // a new schedule has no past
		d.missUntil(in.Now, v1.MissSuspended)
		r.Schedule, r.TimeZone = spec.Schedule, spec.TimeZone
	}
	if r.Suspended = spec.Suspend; !spec.Suspend {
		d.After = min(d.nextDecision(wanted).Sub(in.Now), timetableRecheck)
	}
	if r.Cursor.Sub(in.Now) > maxSkew && !spec.Suspend {
		d.Clock = fmt.Sprintf("the clock went back, and the runs up to %s were already handled", v1.FormatRunTime(r.Cursor, r.TimeZone))
	}
	return d.TimetableDecision, nil
}

// startsLate reports whether Forbid has the meaning that it has in Kubernetes, which postpones a run.
func startsLate(c *v1.CronJob) bool {
	return c.Spec.ConcurrencyPolicy == v1.ConcurrencyForbid && c.Metadata.Annotations[v1.AnnotationKubernetes] != ""
}

// nextDecision returns when the next run is due, or when a postponed one expires if that is sooner.
func (d *runDecider) nextDecision(schedule v1.Schedule) time.Time {
	due := schedule.Next(d.TimetableDecision.Record.Cursor)
	if due.After(d.Now) {
		return due
	}
	next := schedule.Next(d.Now)
	if deadline := d.CronJob.Spec.StartingDeadlineSeconds; deadline != nil {
		if expired := due.Add(time.Duration(*deadline+1) * time.Second); expired.Before(next) {
			return expired
		}
	}
	return next
}

// BeginRun returns a copy of a record. An empty one begins at the creation of the CronJob.
func BeginRun(c *v1.CronJob, record v1.RunRecord, now time.Time) v1.RunRecord {
	r := *meta.CloneOf(&record)
	if r.Cursor.IsZero() && meta.IsClockSetForCronJobs(now) {
		r.Cursor, r.Schedule, r.TimeZone = c.Metadata.Created.UTC(), c.Spec.Schedule, c.Spec.TimeZone
		if !meta.IsClockSetForCronJobs(r.Cursor) || r.Cursor.After(now) {
			r.Cursor = now.UTC()
		}
	}
	return r
}

// LostRuns returns a record in which the runs up to a time count as decided, since nobody knows any more whether they started.
func LostRuns(c *v1.CronJob, record v1.RunRecord, until time.Time) v1.RunRecord {
	d := &runDecider{Timetable: Timetable{CronJob: c, Now: until}, TimetableDecision: TimetableDecision{Record: BeginRun(c, record, until)}}
	r := &d.TimetableDecision.Record
	var err error
	if d.schedule, err = v1.ParseSchedule(r.Schedule, r.TimeZone); err == nil {
		from := r.Cursor
		if d.missUntil(until.UTC(), v1.MissUnknown); r.Cursor.After(from) {
			r.Decided = withPeriod(r.Decided, v1.Period{First: from, Last: r.Cursor})
		}
	}
	return *r
}

// catchUp deals with the times between the cursor and now.
func (d *runDecider) catchUp() {
	r, spec := &d.TimetableDecision.Record, &d.CronJob.Spec
	latest := d.schedule.Last(r.Cursor, d.Now)
	if latest.IsZero() {
		return
	}
	previous, reason := r.Cursor, v1.MissDown
	if r.Suspended {
		reason = v1.MissSuspended
	} else if d.mayPostpone {
		reason = v1.MissStillRunning
	}
	jumped := d.schedule.Next(previous).Before(latest)
	if jumped {
		d.missUntil(d.schedule.Last(previous, latest.Add(-time.Second)), reason)
	}
	reason = d.refusal(latest)
	switch {
	case d.mayPostpone && reason == v1.MissStillRunning:
		return // the cursor stays before the run, so it remains due
	case d.mayPostpone && reason == v1.MissTooLate:
		reason = v1.MissStillRunning
	}
	if reason != "" {
		d.miss(v1.MissedRuns{Period: v1.Period{First: latest, Last: latest}, Count: 1, Reason: reason})
	} else {
		d.Start, d.Replace, r.LastScheduleTime = latest, spec.ConcurrencyPolicy == v1.ConcurrencyReplace, latest
	}
	decided := v1.Period{First: latest, Last: latest}
	if !jumped && slices.ContainsFunc(r.Decided, func(p v1.Period) bool { return p.Contains(previous) }) {
		decided.First = previous
	}
	r.Cursor, r.Decided = latest, withPeriod(r.Decided, decided)
}

// refusal returns why the latest run does not start, or "".
func (d *runDecider) refusal(at time.Time) v1.MissReason {
	spec := &d.CronJob.Spec
	switch deadline := spec.StartingDeadlineSeconds; {
	case slices.ContainsFunc(d.TimetableDecision.Record.Decided, func(p v1.Period) bool { return p.Contains(at) }):
		return v1.MissClockWasAhead
	case deadline != nil && d.Now.Sub(at) > time.Duration(*deadline)*time.Second:
		return v1.MissTooLate
	case d.Active > 0 && spec.ConcurrencyPolicy == v1.ConcurrencyForbid:
		return v1.MissStillRunning
	case d.Active >= v1.MaxActiveRuns && spec.ConcurrencyPolicy == v1.ConcurrencyAllow:
		return v1.MissTooManyActive
	}
	return d.Refuse(at)
}

// missUntil records the runs after the cursor and up to a time as missed, and moves the cursor there.
func (d *runDecider) missUntil(until time.Time, reason v1.MissReason) {
	r := &d.TimetableDecision.Record
	if !until.After(r.Cursor) {
		return
	}
	from := r.Cursor
	if created := d.CronJob.Metadata.Created; from.Before(created) && !d.Now.Before(created) { // the clock was behind, and is right again
		from = created
	}
	n := d.schedule.Count(from, until)
	for _, p := range r.Decided {
		if p.First.After(from) && !p.Last.After(until) {
			n -= d.schedule.Count(p.First.Add(-time.Second), p.Last)
		}
	}
	if n > 0 {
		d.miss(v1.MissedRuns{Period: v1.Period{First: d.schedule.Next(from), Last: d.schedule.Last(from, until)}, Count: n, Reason: reason})
	}
	r.Cursor = until
}

func (d *runDecider) miss(m v1.MissedRuns) {
	r := &d.TimetableDecision.Record
	r.MissedTotal += m.Count
	if n := len(r.Missed); n > 0 && r.Missed[n-1].Reason == m.Reason && r.Missed[n-1].Last.Equal(r.Cursor) {
		r.Missed[n-1].Last = m.Last
		r.Missed[n-1].Count += m.Count
		return
	}
	r.Missed = append(r.Missed, m)
	r.Missed = r.Missed[max(0, len(r.Missed)-v1.MaxMissedRanges):]
}

// rewind follows a clock that was set back. The times that it had jumped over are ahead again, and were not missed after all.
func (d *runDecider) rewind() {
	r := &d.TimetableDecision.Record
	r.Cursor = d.Now
	for _, p := range r.Decided {
		if p.Contains(d.Now) {
			r.Cursor = p.Last
		}
	}
	var kept []v1.MissedRuns
	for _, m := range r.Missed {
		decided := slices.ContainsFunc(r.Decided, func(p v1.Period) bool { return p.Contains(m.First) && p.Contains(m.Last) })
		if was := m.Count; m.Last.After(r.Cursor) && !decided {
			before := m.First.Add(-time.Second)
			m.Count, m.Last = min(was, d.schedule.Count(before, r.Cursor)), d.schedule.Last(before, r.Cursor)
			r.MissedTotal -= was - m.Count
		}
		if m.Count > 0 {
			kept = append(kept, m)
		}
	}
	r.Missed = kept
}

// withPeriod adds a period to sorted ones. If they are too many, it closes the shortest gap that is not beside the new one: a clock
// that is wrong now returns to one of those.
func withPeriod(all []v1.Period, added v1.Period) (out []v1.Period) {
	all = append(all, added)
	slices.SortFunc(all, func(a, b v1.Period) int { return a.First.Compare(b.First) })
	for _, p := range all {
		if n := len(out); n == 0 || p.First.After(out[n-1].Last) {
			out = append(out, p)
		} else if p.Last.After(out[n-1].Last) {
			out[n-1].Last = p.Last
		}
	}
	if len(out) <= v1.MaxDecidedPeriods {
		return out
	}
	gap := func(i int) time.Duration { return out[i+1].First.Sub(out[i].Last) }
	shortest := -1
	for i := range len(out) - 1 {
		if !out[i].Contains(added.Last) && !out[i+1].Contains(added.Last) && (shortest < 0 || gap(i) < gap(shortest)) {
			shortest = i
		}
	}
	out[shortest].Last = out[shortest+1].Last
	return slices.Delete(out, shortest+1, shortest+2)
}

// WithDecided returns a record in which the decided periods of another count, too.
func WithDecided(r v1.RunRecord, other []v1.Period) v1.RunRecord {
	for _, p := range other {
		r.Decided = withPeriod(slices.Clone(r.Decided), p)
	}
	return r
}
