// Package jobs has what the command line knows about the kinds Job and CronJob.
package jobs

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest"
)

// Facts returns the lines of describe.
func Facts(p *ctl.Program, j *v1.Job) [][2]string {
	s, st := &j.Spec, &j.Status
	out := [][2]string{
		{"state", v1.JobSummary(j)},
		{"completions", fmt.Sprintf("%d of %d", st.Succeeded, s.Wanted())},
		{"active", fmt.Sprintf("%d, at most %d", st.Active, *s.Parallelism)},
		{"failed", fmt.Sprintf("%d, backoffLimit %d", st.Failed, *s.BackoffLimit)},
	}
	if !st.StartTime.IsZero() {
		out = append(out, [2]string{"started", v1.Age(st.StartTime, p.Now()) + " ago"},
			[2]string{"duration", v1.Age(st.StartTime, cmp.Or(v1.JobFinishedAt(j), p.Now()))})
	}
	if s.ActiveDeadlineSeconds > 0 {
		out = append(out, [2]string{"deadline", seconds(s.ActiveDeadlineSeconds) + " after its start"})
	}
	if ttl := s.TTLSecondsAfterFinished; ttl != nil {
		out = append(out, [2]string{"kept for", seconds(*ttl) + " after it finishes"})
	}
	return append(out, [2]string{"image", s.Image})
}

func seconds(n int64) string { return meta.Duration(time.Duration(n) * time.Second).String() }

// Consequences returns the lines of diff for a step that changes a job.
func Consequences(s manifest.Step) [][2]string {
	switch was, _ := s.From.(*v1.Job); {
	case was == nil:
		return [][2]string{{"runs", "once"}}
	case s.To == nil:
		return [][2]string{{"deletes", "its tasks"}}
	}
	var refused meta.Problems
	if v1.JobKind.CheckImmutable(s.From, s.To, &refused); refused.Err() != nil {
		return [][2]string{{"refused", refused.Error()}}
	}
	if j := s.To.(*v1.Job); j.Status.FailedRun != "" && j.Status.FailedRun != v1.JobRun(j) {
		return [][2]string{{"runs", "again, since it has failed"}}
	}
	return nil
}
