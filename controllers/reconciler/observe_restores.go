package reconciler

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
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
