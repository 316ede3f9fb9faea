// Package readiness probes whether tasks can take connections, and reports what has changed.
package readiness

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// Verdict says why a task is not ready, in terms of host.State. The zero value means that it is ready.
type Verdict struct{ Reason, Message string }

// Watch is the readiness probe of one process.
type Watch struct {
	Check   v1.Readiness // with its defaults
	Task    Task
	Started time.Time
	// Adopted means that an earlier run has started the process, and that its readiness is not known.
	Adopted bool
}

// First returns the verdict before the first check.
func (w Watch) First() Verdict {
	if w.Adopted {
		return Verdict{Reason: host.ReasonUnchecked}
	}
	return Verdict{host.ReasonStarting, "has not passed yet: " + w.Check.Description()}
}

// firstPause is how long to wait before the first check. A task that starts is checked often, so that it gets connections soon after it can take
// them.
const firstPause = 50 * time.Millisecond

// Run checks until ctx ends, and reports each verdict that differs from the last one.
func (w Watch) Run(ctx context.Context, tell func(Verdict)) {
	j := newJudge(w, time.Now())
	task := w.Task.reportingObstacles(w.Check, func(cause string) {
		w.Task.warn("readiness", cause)
		if j.told.Reason == host.ReasonStarting {
			j.told.Message = cause
			tell(j.told)
		}
	})
	timer := time.NewTimer(firstPause)
	defer timer.Stop()
	for chans.Wait(ctx, timer.C) {
		problem, sure := task.ask(ctx, w.Check)
		if ctx.Err() != nil {
			return
		}
		if !sure {
			j.slowDown()
			timer.Reset(j.pause)
			continue
		}
		if before := j.told; j.hear(problem, time.Now()) != before {
			tell(j.told)
		}
		timer.Reset(j.pause)
	}
}

// judge turns the results of checks into verdicts.
type judge struct {
	check  v1.Readiness
	told   Verdict
	grace  time.Time     // end of the start period
	pause  time.Duration // before the next check
	passed bool          // at least once
	failed int           // in a row
	last   string        // problem that was found
	same   int           // how often in a row
}

func newJudge(w Watch, now time.Time) *judge {
	j := &judge{check: w.Check, told: w.First(), pause: firstPause}
	j.grace = now.Add(time.Duration(*w.Check.StartPeriod) - max(now.Sub(w.Started), 0))
	if w.Adopted {
		j.pause = time.Duration(*w.Check.Interval)
	}
	return j
}

func (j *judge) slowDown() { j.pause = min(j.pause*3/2, time.Duration(*j.check.Interval)) }

// hear takes the result of a check, "" if it has passed. Only a lasting message replaces another one, since each is written to the store.
func (j *judge) hear(problem string, now time.Time) Verdict {
	interval := time.Duration(*j.check.Interval)
	if problem == "" {
		j.passed, j.failed, j.same, j.pause, j.told = true, 0, 0, interval, Verdict{}
		return j.told
	}
	if problem != j.last {
		j.last, j.same = problem, 0
	}
	j.failed, j.same = j.failed+1, j.same+1
	lasts := j.same >= j.check.Retries && j.pause == interval
	j.slowDown()
	if served := j.told.Reason == "" || j.told.Reason == host.ReasonUnchecked; served && j.failed < j.check.Retries {
		return j.told
	}
	reason := host.ReasonNotReady
	if !j.passed && now.Before(j.grace) {
		reason = host.ReasonStarting
	}
	if reason != j.told.Reason || lasts {
		j.told = Verdict{reason, problem}
	}
	return j.told
}
