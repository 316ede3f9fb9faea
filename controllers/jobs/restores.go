package jobs

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
)

// volumeRestored triggers all jobs when a volume gets other data, or loses its checkpoint. Both are rare.
func volumeRestored(old, new *v1.Volume) []string {
	exists := old != nil && new != nil
	if exists && hasCheckpoint(old) && !hasCheckpoint(new) {
		return control.All
	}
	return jobplan.VolumeRestored(old, new)
}

func hasCheckpoint(v *v1.Volume) bool { return v.Status.Checkpoint.Snapshot != "" }

// followRestores notes that a restore has undone a migration, and starts it over when a service needs it. It reports
// whether it has changed the job.
func followRestores(tx *control.Tx, j *v1.Job) bool {
	result := v1.JobResult(j).Type
	if j.Metadata.Owner.Kind != "" || result == v1.ConditionFailed { // the run of a CronJob is never repeated
		return false
	}
	var clients []string
	if result == v1.ConditionComplete {
		if clients = dependencies.Clients(tx, j.Key()); len(clients) == 0 && j.Status.UndoneIn == "" && !isRolledBack(tx, j) {
			return false
		}
	}
	restores := jobplan.RestoreIDs(jobplan.VolumesOf(tx, j))
	if volume := jobplan.UndoneIn(tx, j); volume != j.Status.UndoneIn || !slices.Equal(restores, j.Status.Restores) {
		if v1.ManagerLacking(control.List[v1.Node](tx), v1.FeatureCheckpoints) == nil {
			control.Modify(tx, j, func(j *v1.Job) { j.Status.Restores, j.Status.UndoneIn = restores, volume })
			return true
		}
	}
	needsIt := func(name string) bool {
		svc, ok := control.Get[v1.Service](tx, name)
		return ok && jobplan.IsRunnable(tx, j.Metadata.Name, jobplan.DependencyStatus(svc).AwaitedJobs)
	}
	if !slices.ContainsFunc(clients, needsIt) || jobplan.UndoneIn(tx, j) == "" {
		return false
	}
	tx.Event(j, "Retrying", "it runs again, since volume %s has got data from before it", jobplan.UndoneIn(tx, j))
	control.Modify(tx, j, func(j *v1.Job) {
		was := j.Status
		j.Status = v1.JobStatus{Count: was.Count, Held: was.Held, Restores: was.Restores, UndoneIn: was.UndoneIn,
			ImageDigest: was.ImageDigest, Platforms: was.Platforms}
	})
	return true
}

// isRolledBack reports whether a rollback may have undone a job. That of a set also takes the job's clients back.
func isRolledBack(tx *control.Tx, j *v1.Job) bool {
	return slices.ContainsFunc(jobplan.VolumesOf(tx, j), func(v *v1.Volume) bool { return v.Status.Restored.Jobs != "" })
}

// mayRunAgain reports whether a rollback has undone a completed job, or still may.
func mayRunAgain(tx *control.Tx, j *v1.Job) bool {
	if j.Metadata.Owner.Kind != "" || len(dependencies.Clients(tx, j.Key())) == 0 {
		return false
	}
	return j.Status.UndoneIn != "" || slices.ContainsFunc(jobplan.VolumesOf(tx, j), hasCheckpoint)
}
