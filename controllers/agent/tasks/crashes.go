package tasks

import (
	"cmp"
	"fmt"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
)

const (
	// A task keeps crashing if it has done so crashLoop times within crashPeriod.
	crashPeriod = 24 * time.Hour
	// It has recovered when it has run for as long as those crashes took, and for minRecovery at least.
	minRecovery = 5 * time.Minute
	// minRun is how long a process has to run for its failure to be another crash. Quicker ones in a row are one.
	minRun = 10 * time.Second
)

// crashes has the last crashes of each task. The status forgets a failure after restart.window, so it shows no loop
// that is slower than that.
type crashes map[endingKey]*crashRecord

type crashRecord struct {
	failures int         // in a row, when the task was last seen
	times    []time.Time // of the last crashes, the oldest first
	warning  v1.TaskWarning
	until    time.Time // when the warning ends
}

// retain returns the records of the tasks that still exist.
func (c crashes) retain(all []*v1.Task) crashes {
	kept := crashes{}
	for _, t := range all {
		if key := (endingKey{t.Metadata.Name, t.Metadata.UID}); c[key] != nil {
			kept[key] = c[key]
		}
	}
	return kept
}

// report adds an event for a crash to a decision, and a warning while its task keeps crashing. s may be nil.
func (c crashes) report(t *v1.Task, s *host.State, d *decision, now time.Time) {
	st, key := &d.status, endingKey{t.Metadata.Name, t.Metadata.UID}
	staysInPlace := st.Phase == v1.TaskRunning && t.Metadata.Deleted.IsZero() && t.Spec.Job == ""
	if !staysInPlace {
		return
	}
	if isCrash(t.Status.Failures, st, s) && d.event.Reason == "" {
		d.event = control.Event{Warning: true, Reason: "Crashed", Message: describeCrash(st, s)}
	}
	r := c[key]
	if r == nil {
		r = &crashRecord{failures: t.Status.Failures}
		if t.Status.Warning.Reason == policy.ReasonCrashing { // from before warren was restarted
			r.warning, r.until = t.Status.Warning, now.Add(minRecovery)
		} else if st.Failures <= r.failures {
			return
		}
		c[key] = r
	}
	if isCrash(r.failures, st, s) {
		r.add(describeCrash(st, s), now)
	}
	r.failures = st.Failures
	if left := r.until.Sub(now); left > 0 && left <= crashPeriod { // or the clock was set back
		st.Warning, d.after = cmp.Or(st.Warning, r.warning), trigger.Sooner(d.after, left)
	}
}

func (r *crashRecord) add(cause string, now time.Time) {
	r.times = append(r.times[max(0, len(r.times)-crashLoop+1):], now)
	took := now.Sub(r.times[0])
	isLoop := len(r.times) == crashLoop && took <= crashPeriod
	if isLoop || now.Before(r.until) {
		r.warning = v1.TaskWarning{Reason: policy.ReasonCrashing, Message: fmt.Sprintf("keeps crashing; last: %s", cause)}
		r.until = now.Add(max(min(took, crashPeriod), minRecovery))
	}
}

// isCrash reports whether a task has failed anew since it had some failures in a row. An eviction is reported with its shortage.
func isCrash(before int, st *v1.TaskStatus, s *host.State) bool {
	if st.Failures <= before || st.ExitReason == v1.ReasonEvicted {
		return false
	}
	hasExited := s != nil && s.Phase == host.Exited && !s.StartedAt.IsZero()
	return before == 0 || hasExited && s.ExitedAt.Sub(s.StartedAt) >= minRun
}

func describeCrash(st *v1.TaskStatus, s *host.State) string {
	hasEnded := s != nil && (s.Phase == host.Exited || s.Phase == host.Failed)
	if hasEnded && st.Reason != v1.ReasonInitializing {
		return describe(s)
	}
	return cmp.Or(st.Message, "one of its processes has failed") // a sidecar, or one that runs again already
}
