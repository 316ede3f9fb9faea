package rollback

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/provenance"
)

// isIrreversible reports whether a new image of a service has started on data of which no copy was kept, and the user
// has not asked for rollbacks all the same.
func (j *Judge) isIrreversible(svc *v1.Service, c Change) bool {
	if asksForRollbacks(svc) || policy.IsOneShot(svc) { // the earlier version of a migration does not run again
		return false
	}
	return slices.ContainsFunc(j.newWriters(svc, c), j.lacksCopy)
}

func asksForRollbacks(svc *v1.Service) bool {
	return svc.Spec.Update != nil && svc.Spec.Update.FailureAction == v1.Rollback
}

// IsHalfMigrated reports whether a job has failed on a volume for which a service was stopped, and of which no copy was
// kept. The earlier version then stays away from it, unless the service asks for rollbacks.
func (j *Judge) IsHalfMigrated(svc *v1.Service, job *v1.Job) bool {
	if v1.JobResult(job).Type == v1.ConditionComplete || asksForRollbacks(svc) {
		return false
	}
	for m := range job.Spec.AllMounts() {
		v, ok := control.Get[v1.Volume](j.Tx, m.Volume)
		writes, _ := svc.Spec.MountsVolume(m.Volume)
		bothWrite := writes && !m.ReadOnly
		takesTurns := ok && bothWrite && v.Spec.Access == v1.SingleWriter
		if takesTurns && j.lacksSnapshot(v) {
			// A job that starts over forgets its failures, but keeps their tasks.
			hasFailed := func(t *v1.Task) bool { return t.Status.Phase == v1.TaskFailed && hasBegun(t) }
			tasks := control.Where[v1.Task](j.Tx, v1.ByService, v1.JobService(job.Metadata.Name))
			return slices.ContainsFunc(tasks, hasFailed) || job.Status.Failed > 0 && j.hasWorked(job)
		}
	}
	return false
}

// hasHalfMigrated applies IsHalfMigrated to the services that wait for a job.
func (j *Judge) hasHalfMigrated(job *v1.Job) bool {
	return slices.ContainsFunc(dependencies.Clients(j.Tx, job.Key()), func(name string) bool {
		svc, ok := control.Get[v1.Service](j.Tx, name)
		return ok && j.IsHalfMigrated(svc, job)
	})
}

// newWriters returns the templates of a change that have started, and have other images than the version before it.
func (j *Judge) newWriters(svc *v1.Service, c Change) (templates []*v1.TaskTemplate) {
	tasks := slices.DeleteFunc(slices.Clone(control.Where[v1.Task](j.Tx, v1.ByService, svc.Metadata.Name)),
		func(t *v1.Task) bool { return !hasBegun(t) })
	before := j.revisionBefore(svc, c)
	if before == nil {
		for _, t := range tasks {
			if c.TookOver && j.followsOtherImage(svc) {
				templates = append(templates, &t.Spec.TaskTemplate)
			}
		}
		return templates
	}
	add := func(t *v1.TaskTemplate, digest string) {
		hasMoved := digest != "" && before.Status.Image.Digest != "" && digest != before.Status.Image.Digest
		if hasMoved || !slices.Equal(t.ContainerImages(), before.Spec.Template.ContainerImages()) {
			templates = append(templates, t)
		}
	}
	for _, r := range c.Revisions {
		if hasLostWriter(r) || r.Status.Good {
			add(&r.Spec.Template, r.Status.Image.Digest)
		}
		for _, t := range tasks {
			if t.Spec.TemplateHash == r.Spec.Hash {
				add(&t.Spec.TaskTemplate, t.Status.ImageDigest)
			}
		}
	}
	return templates
}

// revisionBefore returns the newest revision of a service that a change does not take back, or nil.
func (j *Judge) revisionBefore(svc *v1.Service, c Change) (before *v1.Revision) {
	if len(c.Revisions) == 0 {
		return nil
	}
	first := c.Revisions[len(c.Revisions)-1]
	for _, r := range control.Where[v1.Revision](j.Tx, v1.ByService, svc.Metadata.Name) {
		if r.Spec.Number < first.Spec.Number && (before == nil || r.Spec.Number > before.Spec.Number) {
			before = r
		}
	}
	return before
}

// followsOtherImage reports whether a renamed service may have changed its image, too. The record of a host path ends
// with its service, so there it may.
func (j *Judge) followsOtherImage(svc *v1.Service) bool {
	site := provenance.Site{Volumes: control.List[v1.Volume](j.Tx)}
	isSame := func(w provenance.Writer) bool { return w.Service != svc.Metadata.Name && w.Image == svc.Spec.Image }
	return !slices.ContainsFunc(slices.Concat(site.WritersFor(svc)...), isSame)
}

// lacksCopy reports whether a template writes data of which no snapshot from before its start is at hand.
func (j *Judge) lacksCopy(t *v1.TaskTemplate) bool {
	if len(t.DataPaths()) > 0 {
		return true
	}
	for m := range t.AllMounts() {
		v, ok := control.Get[v1.Volume](j.Tx, m.Volume)
		isUnsaved := m.SameOnAllNodes || ok && j.lacksSnapshot(v)
		if !m.ReadOnly && isUnsaved {
			return true
		}
	}
	return false
}

func (j *Judge) lacksSnapshot(v *v1.Volume) bool {
	c := v.Status.Checkpoint
	if v.Spec.Remote() || c.Error != "" {
		return true
	}
	if c.Node != "" && c.Node != v.Status.Node { // it stays behind in a move or a failover
		n, ok := control.Get[v1.Node](j.Tx, c.Node)
		return !ok || n.Status.State == v1.NodeDown
	}
	n, ok := control.Get[v1.Node](j.Tx, v.Status.Node)
	return ok && v1.Lacks(n, v1.FeatureCheckpoints) && c.Snapshot == ""
}
