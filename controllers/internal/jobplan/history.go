package jobplan

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// ActiveRuns returns the jobs that have not finished.
func ActiveRuns(jobs []*v1.Job) []*v1.Job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j *v1.Job) bool { return j.Status.Finished() })
}

// SurplusRuns returns the finished jobs beyond the history limits. jobs are in the order in which they were started. If
// the last one has failed, it stays, since nothing else shows that the CronJob is failing.
func SurplusRuns(spec *v1.CronJobSpec, jobs []*v1.Job) (surplus []*v1.Job) {
	succeeded, failed := *spec.SuccessfulJobsHistoryLimit, *spec.FailedJobsHistoryLimit
	isLast := true
	for _, j := range slices.Backward(jobs) {
		left := &failed
		if !j.Status.Finished() {
			continue
		} else if !j.Status.CompletionTime.IsZero() {
			left = &succeeded
		}
		showsFailure := isLast && left == &failed
		if *left--; *left < 0 && !showsFailure {
			surplus = append(surplus, j)
		}
		isLast = false
	}
	return surplus
}

// NoteSuccess records when the last of the jobs succeeded. One that ended later than now ended by a clock that was wrong.
func NoteSuccess(in *Timetable, jobs []*v1.Job) {
	last, limit := &in.Record.LastSuccessfulTime, in.Now.Add(maxSkew)
	for _, j := range jobs {
		if at := j.Status.CompletionTime; !at.IsZero() && at.Before(limit) && (at.After(*last) || last.After(limit) && j == jobs[len(jobs)-1]) {
			*last = at.UTC()
		}
	}
}

// NeverStarted reports whether nothing of an unfinished job has run. If the CronJob has changed since, the next run takes its place:
// it may be waiting for what the change has mended.
func NeverStarted(j *v1.Job, tasks []*v1.Task) bool {
	return !j.Status.Finished() && j.Status.Succeeded+j.Status.Failed == 0 && !slices.ContainsFunc(tasks, func(t *v1.Task) bool {
		return !t.Status.StartedAt.IsZero() || t.Status.Initialized > 0 || t.Status.Reason == v1.ReasonInitializing
	})
}
