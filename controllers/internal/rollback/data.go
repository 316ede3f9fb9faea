package rollback

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/provenance"
)

// Data says what the versions that a rollback would take back have done to data.
type Data int

// The values of Data.
const (
	// Untouched means that none of them can have written any.
	Untouched Data = iota
	// Written means that one may have. The workload goes back only if it is blamed for a failure.
	Written
	// Owned means that one has written and has not failed itself. No automatic rollback takes the service back.
	Owned
	// Irreversible means that a new image has written, and that there is no copy from before it. Only a service that asks
	// for rollbacks goes back.
	Irreversible
)

// Change is what a rollback would take back.
type Change struct {
	// Revisions are those of a service that would go, the newest first. A new service has none.
	Revisions []*v1.Revision
	// Since is the revision of the store before the change, and At its time. Older runs of a CronJob do not count.
	Since int64
	At    time.Time
	// AllWrite makes every service a writer, since its data may be in a database.
	AllWrite bool
	// TookOver is set for a service that the change has created on storage which may be older, as after a rename. It
	// has no revision yet, and all of its tasks would go.
	TookOver bool
	// WasKept is set if an earlier rollback has kept a service for its data. The tasks that showed that may be gone.
	WasKept bool
}

// DataOf answers who has written data, for every kind of workload and every automatic way back.
func (j *Judge) DataOf(key meta.Key, c Change) Data {
	hasWritten := false
	switch key.Kind {
	case v1.ServiceKind.Name:
		if svc, ok := control.Get[v1.Service](j.Tx, key.Name); ok {
			return j.dataOfService(svc, c)
		}
	case v1.JobKind.Name: // any job may be a migration
		job, ok := control.Get[v1.Job](j.Tx, key.Name)
		if ok && j.hasHalfMigrated(job) {
			return Irreversible
		}
		hasWritten = ok && j.hasWorked(job)
	case v1.CronJobKind.Name:
		cronJob, ok := control.Get[v1.CronJob](j.Tx, key.Name)
		hasWritten = ok && cronJob.Spec.JobTemplate.WritesStorage() && j.hasRunSince(cronJob, c)
	}
	if hasWritten {
		return Written
	}
	return Untouched
}

func (j *Judge) hasWorked(job *v1.Job) bool {
	tasks := control.Where[v1.Task](j.Tx, v1.ByService, v1.JobService(job.Metadata.Name))
	return job.Status.Succeeded > 0 || slices.ContainsFunc(tasks, hasBegun)
}

func (j *Judge) hasRunSince(cronJob *v1.CronJob, c Change) bool {
	isLater := func(run *v1.Job) bool { return run.Metadata.UID > c.Since && j.hasWorked(run) }
	runs := control.Where[v1.Job](j.Tx, v1.ByCronJob, cronJob.Metadata.Name)
	return slices.ContainsFunc(runs, isLater) || cronJob.Status.LastSuccessfulTime.After(c.At) // it may keep no history
}

func (j *Judge) dataOfService(svc *v1.Service, c Change) Data {
	isAwaiting := v1.AwaitedUpdates(svc) != "" // its current tasks may have an earlier template
	data, works, fails := Untouched, false, false
	if c.WasKept || slices.ContainsFunc(c.Revisions, hasLostWriter) || svc.Status.Completed > 0 && !isAwaiting {
		data = Written
	}
	for _, t := range control.Where[v1.Task](j.Tx, v1.ByService, svc.Metadata.Name) {
		isOfTask := func(r *v1.Revision) bool { return r.Spec.Hash == t.Spec.TemplateHash }
		isLater := c.TookOver || slices.ContainsFunc(c.Revisions, isOfTask)
		isCurrent := !isAwaiting && policy.IsCurrent(svc, t)
		isWriter := writesData(svc, &t.Spec.TaskTemplate) || t.Status.ChangedFiles
		mayWrite := isWriter || c.AllWrite || policy.IsOneShot(svc)
		if !mayWrite || !isLater && !isCurrent {
			continue
		}
		// A task that is prepared starts as soon as its predecessor has stopped, which may be before the rollback.
		if hasBegun(t) || t.Status.Reason == v1.ReasonPrepared {
			data = Written
		}
		if isWriter && isLater && hasBegun(t) && t.Metadata.Deleted.IsZero() {
			e := j.Examine(svc, t, false)
			restartsWithNode := endedWithNode(t) && (t.Status.PID == 0 || t.Status.Reason == v1.ReasonStarting)
			isFailing := e.Doubtful || !t.Status.Ready && !e.Excused && !restartsWithNode
			works, fails = works || !isFailing, fails || isFailing
		}
	}
	rollout := cmp.Or(svc.Status.Rollout, &v1.Rollout{})
	for i, r := range c.Revisions {
		hasServed := r.Status.Good && r.Status.Failure == "" && writesData(svc, &r.Spec.Template)
		switch {
		case hasServed && i > 0: // its tasks have been replaced, and its data is still there
			return Owned
		case hasServed && rollout.Phase == v1.RolloutComplete && rollout.Template == r.Spec.Hash:
			data, works = Written, true // even if its tasks cannot start now
		}
	}
	if (works && !fails || j.hasReplacedOwner(svc, c)) && !policy.IsOneShot(svc) { // the earlier version of a migration does not run again
		return Owned
	}
	if data == Written && j.isIrreversible(svc, c) {
		return Irreversible
	}
	return data
}

// hasReplacedOwner reports whether the last version that has written the data of a service would be taken back,
// although it was ready when it made way for one that has not started. Only the record of the data still shows that.
func (j *Judge) hasReplacedOwner(svc *v1.Service, c Change) bool {
	if len(c.Revisions) < 2 {
		return false
	}
	site := provenance.Site{Services: []*v1.Service{svc}, Volumes: control.List[v1.Volume](j.Tx)}
	all := control.Where[v1.Revision](j.Tx, v1.ByService, svc.Metadata.Name)
	return slices.ContainsFunc(site.WritersFor(svc), func(writers provenance.Writers) bool {
		last := writers.LastOf(svc)
		hasImage := func(r *v1.Revision) bool { return r.Spec.Template.Image == last.Image }
		stays := func(r *v1.Revision) bool {
			return hasImage(r) && r.Spec.Number < c.Revisions[len(c.Revisions)-1].Spec.Number
		}
		isReplaced := last.Image != svc.Spec.Image && slices.ContainsFunc(c.Revisions, hasImage)
		return last.State != "" && isReplaced && !slices.ContainsFunc(all, stays)
	})
}

// annotationLostWriter on a Revision says that a task which could write data has gone before the revision was good.
// Its value is the number of the revision, so that it does not count when the revision is restored.
const annotationLostWriter = "warren.io/lost-writer"

// NoteLeavingTask records on its revision that a task has run, if nothing else will show that once the task is gone.
// Its successor may wait long, as for a backup or a move of the volume.
func NoteLeavingTask(tx *control.Tx, svc *v1.Service, r *v1.Revision, t *v1.Task) {
	if r.Spec.Hash == t.Spec.TemplateHash && HasWritten(svc, t) && !hasLostWriter(r) {
		number := strconv.FormatInt(r.Spec.Number, 10)
		control.Modify(tx, r, func(r *v1.Revision) { r.Metadata.Annotate(annotationLostWriter, number) })
	}
}

func hasLostWriter(r *v1.Revision) bool {
	return r.Metadata.Annotations[annotationLostWriter] == strconv.FormatInt(r.Spec.Number, 10)
}

// writesData reports whether a template of a service can change data that outlasts its tasks: in a volume, also that of
// an image, in a host path, or in the files of a writable Secret or Config that a node keeps.
func writesData(svc *v1.Service, t *v1.TaskTemplate) bool {
	hasHome := slices.ContainsFunc(svc.Status.Nodes, func(node string) bool { return node != "" })
	return t.WritesStorage() || len(svc.Status.ImageVolumes) > 0 || hasHome && t.HasWritableSources()
}

// HasWritten reports whether a task of a service may have changed data that outlasts it.
func HasWritten(svc *v1.Service, t *v1.Task) bool {
	return hasBegun(t) && (writesData(svc, &t.Spec.TaskTemplate) || t.Status.ChangedFiles)
}

// hasBegun reports whether any container of a task has run. Init containers and sidecars start before the main one.
func hasBegun(t *v1.Task) bool {
	st := &t.Status
	return !st.StartedAt.IsZero() || st.Phase == v1.TaskStarting || st.Reason == v1.ReasonInitializing || st.Initialized > 0
}
