package reconciler

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/provenance"
)

// recordWriters notes with the data which version has last started on it, whoever has applied that version. The service
// carries the record for data outside of volumes. It reports whether the commit had room.
func (d *decision) recordWriters(tx *control.Tx, o *observed) bool {
	writers := slices.DeleteFunc(slices.Clone(o.all), func(t *v1.Task) bool {
		hasHadProcess := !t.Status.StartedAt.IsZero() || t.Status.Initialized > 0 // a start may fail without one
		return t.Metadata.Owner.UID != o.svc.Metadata.UID || !hasHadProcess || !rollback.HasWritten(o.svc, t)
	})
	slices.SortFunc(writers, func(a, b *v1.Task) int { return cmp.Compare(countOf(b), countOf(a)) })
	exists := func(w provenance.Writer) bool {
		svc, ok := o.service(w.Service)
		return ok && svc.Metadata.UID == w.UID
	}
	withTask := func(record string, t *v1.Task) provenance.Writers {
		had := provenance.ParseWriters(record)
		return had.With(o.svc, t.Spec.Image, d.stateOf(o, t, had.LastOf(o.svc)), exists)
	}

	hasOtherData := func(t *v1.Task) bool { return len(t.Spec.DataPaths()) > 0 || t.Spec.HasWritableSources() }
	if i := slices.IndexFunc(writers, hasOtherData); i >= 0 {
		record := withTask(o.stored.Metadata.Annotations[provenance.WrittenBy], writers[i]).String()
		control.Modify(tx, o.stored, func(s *v1.Service) { s.Metadata.Annotate(provenance.WrittenBy, record) })
	}
	isDone := map[string]bool{} // by a newer task
	for _, t := range writers {
		for _, v := range o.writtenVolumes(t) {
			if isDone[v.Metadata.Name] || v.Metadata.UID == 0 || v.Status.Step.Turn != 0 {
				continue
			}
			isDone[v.Metadata.Name] = true
			had := provenance.Of(v).WrittenBy
			record := withTask(had, t).WithContent(o.svc, provenance.VersionOf(&t.Spec.TaskTemplate, t.Status.ImageDigest)).String()
			if record == had {
				continue
			}
			if tx.Room() == 0 {
				return false
			}
			control.Modify(tx, v, func(v *v1.Volume) { provenance.Set(v, provenance.WrittenBy, record) })
		}
	}
	return true
}

// stateOf returns how far the revision of a task has got, as of this commit.
func (d *decision) stateOf(o *observed, t *v1.Task, last provenance.Writer) provenance.State {
	r, rollout := o.history.of(t.Spec.TemplateHash), d.status.Rollout
	if last.Image != t.Spec.Image {
		last.State = ""
	}
	isRolledOut := r != nil && rollout != nil && rollout.Template == r.Spec.Hash
	switch {
	case r == nil && t.Status.Ready: // the first template has no revision
		return provenance.Good
	case r == nil:
		return last.State
	case r.Status.Failure != "", isRolledOut && (d.doubtful || rollout.Phase == v1.RolledBack):
		return ""
	case r.Status.Good, isRolledOut && rollout.Phase == v1.RolloutComplete && t.Status.Ready:
		return provenance.Good
	case t.Status.Restarts == 0 && (t.Status.Ready || last.State != "" && !t.Metadata.Deleted.IsZero()):
		return provenance.Ready
	}
	return ""
}
