package jobs

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// startOver resets a failed job that was corrected or is to be retried, and reports whether it has. Its earlier tasks
// stay, with their logs.
func startOver(tx *control.Tx, j *v1.Job) bool {
	if j.Status.FailedRun == "" || j.Status.FailedRun == v1.JobRun(j) {
		return false
	}
	tx.Event(j, "Retrying", "it had failed, and runs again")
	control.Modify(tx, j, func(j *v1.Job) {
		j.Status = v1.JobStatus{Count: j.Status.Count, Held: j.Status.Held, UndoneIn: j.Status.UndoneIn}
	})
	return true
}

// failedRun returns status.failedRun for the next status of a job. The run of a CronJob gets none: its retry is the
// next run.
func failedRun(j *v1.Job, next *v1.JobStatus) string {
	if next.Conditions.Find(v1.ConditionFailed).Status != meta.True || j.Metadata.Owner.Kind != "" {
		return ""
	}
	return v1.JobRun(j)
}
