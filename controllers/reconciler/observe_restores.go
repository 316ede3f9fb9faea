package reconciler

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// annotationNewJobs on a Revision has the jobs that its service had yet to wait for when it was first recorded. An undo
// leaves dependsOn as it is, so only this tells that they are not the migrations of an earlier revision.
const annotationNewJobs = "warren.io/new-jobs"

func noteNewJobs(r *v1.Revision, svc *v1.Service) {
	var jobs []string
	for _, on := range svc.Spec.DependsOn {
		if on.Job != "" && !slices.Contains(jobplan.DependencyStatus(svc).CompletedJobs, on.Job) {
			jobs = append(jobs, on.Job)
		}
	}
	r.Metadata.Annotate(annotationNewJobs, strings.Join(jobs, ","))
}

// predatesJob reports whether the template with a hash is older than the one that a job has come with.
func (h *history) predatesJob(hash, job string) bool {
	brings := func(r *v1.Revision) bool {
		return slices.Contains(strings.Split(r.Metadata.Annotations[annotationNewJobs], ","), job)
	}
	own := h.of(hash)
	if own == nil || own.Metadata.UID == 0 || brings(own) {
		return false
	}
	return slices.ContainsFunc(h.all, func(r *v1.Revision) bool { return brings(r) && r.Metadata.UID >= own.Metadata.UID })
}

// lacksWorkOf reports whether a restore has undone a job that the wanted template needs.
func (d *desired) lacksWorkOf(tx *control.Tx, job string) bool {
	j, ok := control.Get[v1.Job](tx, job)
	isNeeded := !d.history.rolledBack() && !d.history.predatesJob(d.history.wanted, job)
	return ok && isNeeded && jobplan.UndoneIn(tx, j) != ""
}

// annotationRunsAfter on a task of a one-shot service has the restores that came before it, separated by commas.
const annotationRunsAfter = "warren.io/runs-after-restores"

func migratedVolumes(tx *control.Tx, svc *v1.Service) []*v1.Volume {
	return jobplan.MigratedVolumes(tx, &svc.Spec.TaskTemplate, svc.Spec.DependsOn)
}

func noteRestores(tx *control.Tx, svc *v1.Service, t *v1.Task) {
	t.Metadata.Annotate(annotationRunsAfter, strings.Join(jobplan.RestoreIDs(migratedVolumes(tx, svc)), ","))
}

// undoneIn returns a volume that has got data from before a completed task of a one-shot service, or "".
func undoneIn(tx *control.Tx, svc *v1.Service, t *v1.Task) string {
	if t.Status.Phase != v1.TaskComplete {
		return ""
	}
	run := jobplan.Run{Seen: strings.Split(t.Metadata.Annotations[annotationRunsAfter], ","), End: t.Status.FinishedAt}
	return run.UndoneIn(migratedVolumes(tx, svc))
}

// undoneOneShot returns a one-shot service that has to run again before a task of its client starts, or "". restores
// are those of the task's volumes.
func undoneOneShot(tx *control.Tx, client *v1.Service, t *v1.Task, restores []v1.VolumeRestore) string {
	isNew := func(r v1.VolumeRestore) bool { return policy.HeedsRestores(t) && policy.IsUnexamined(t, r) }
	for _, on := range v1.OnServices(client.Spec.DependsOn) {
		svc, ok := control.Get[v1.Service](tx, on.Service)
		if !ok || on.Condition != v1.DependsCompleted || on.Optional {
			continue
		}
		for _, run := range liveTasksOf(tx, svc) {
			// The run may have been replaced before the client was looked at.
			hasBegunAgain := !run.Status.Phase.Terminal() && slices.ContainsFunc(restores, isNew)
			isStillOpen := run.Status.Phase != v1.TaskComplete && policy.UndoneJobOf(t) == on.Service
			if hasBegunAgain || isStillOpen || undoneIn(tx, svc, run) != "" {
				return on.Service
			}
		}
	}
	return ""
}
