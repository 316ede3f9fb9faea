package readiness

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
)

// Vital is a check that a process has to pass to go on: a startup or liveness probe.
type Vital struct {
	Check   v1.Readiness // with its defaults
	Task    Task
	Started time.Time
	// Once ends the check with the first success.
	Once bool
}

// Run checks until ctx ends, or until the first success if that is enough. It returns the problem if the process has to stop.
func (v Vital) Run(ctx context.Context) string {
	now := time.Now()
	grace := now.Add(time.Duration(*v.Check.StartPeriod) - max(now.Sub(v.Started), 0))
	interval := time.Duration(*v.Check.Interval)
	probe, pause := "liveness", interval
	if v.Once {
		probe, pause = "startup", min(firstPause, interval)
	}
	task := v.Task.reportingObstacles(v.Check, func(cause string) { v.Task.warn(probe, cause) })
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for failed := 0; ; timer.Reset(pause) {
		if !chans.Wait(ctx, timer.C) {
			return ""
		}
		problem, sure := task.ask(ctx, v.Check)
		switch {
		case ctx.Err() != nil, sure && problem == "" && v.Once:
			return ""
		case !sure: // it says nothing about the task
		case problem == "" || time.Now().Before(grace) || pause < interval:
			failed = 0
		default:
			failed++
		}
		if failed >= v.Check.Retries {
			return problem
		}
		pause = min(pause*3/2, interval)
	}
}
