package jobs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// This file starts the jobs of CronJobs on schedule. If a CronJob is bound to a node, that node starts the runs instead, and
// this package creates the Jobs and Tasks that mirror the node's reports.

// CronJobsName is the name of the controller.
const CronJobsName = "cronjobs"

// CronJobs works on one CronJob at a time.
type CronJobs struct{}

// Contract implements control.Controller.
func (CronJobs) Contract() control.Contract {
	return control.Contract{
		Name: CronJobsName, Kind: "CronJob", Runs: control.OnLeader,
		Reads: bounds.Inputs(v1.CronJobKind, []control.Input{
			{Kind: "CronJob"},
			{Kind: "Job", Items: cronJobOf},
			{Kind: "Job", Dependents: trigger.Users(v1.CronJobKind)},
			{Kind: "Node", Same: control.Same(sameNodeForRuns), Items: trigger.All},
			{Kind: "Secret", Dependents: trigger.Users(v1.CronJobKind)},
			{Kind: "Config", Dependents: trigger.Users(v1.CronJobKind)},
			{Kind: "Volume", Dependents: trigger.Users(v1.CronJobKind)},
			{Kind: "ImageCopy", Same: trigger.SameGeneration, Items: trigger.All},
			control.On(writerOfRunChanged),
			{Kind: "Task", Items: control.NoItems},
			{Kind: "Cluster", Items: control.NoItems},
			{Kind: "Delivery", Items: control.NoItems},
		}),
		Owns: []string{"Job"},
		Writes: []string{"CronJob.status.{observedGeneration,lastScheduleTime,lastSuccessfulTime,schedule,timeZone,suspended,cursor,decided," +
			"missedTotal,missed,active,recovered,binding,conditions}"},
	}
}

func cronJobOf(old, new meta.Object) []string {
	if name := cmp.Or(new, old).Meta().Labels[v1.CronJobLabel]; name != "" {
		return []string{name}
	}
	return nil
}

func sameNodeForRuns(a, b *v1.Node) bool {
	return a.Status.State == b.Status.State && v1.SameFeatures(a, b) && slices.Equal(a.Status.HostPaths, b.Status.HostPaths)
}

// cronPass is one reconcile of a CronJob.
type cronPass struct {
	tx       *control.Tx
	cronJob  *v1.CronJob
	status   *v1.CronJobStatus // as it becomes
	jobs     []*v1.Job         // that it owns, oldest first
	supplies *jobplan.Supplies
	limits   *bounds.Bounds
	lacking  string // a grant
}

// Reconcile implements control.Controller. A job is created in the same commit as the record of its run, so no leader starts it again.
func (CronJobs) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	c, ok := control.Get[v1.CronJob](tx, name)
	if !ok || !c.Metadata.Deleted.IsZero() {
		return control.Result{}, nil
	}
	p := &cronPass{tx: tx, cronJob: c, status: meta.CloneOf(&c.Status), supplies: jobplan.Supply(tx, &c.Spec.JobTemplate.TaskTemplate)}
	for _, j := range control.Where[v1.Job](tx, v1.ByCronJob, name) {
		if j.Metadata.Owner == meta.OwnerOf(c) && j.Metadata.Deleted.IsZero() {
			p.jobs = append(p.jobs, j)
		}
	}
	p.limits = bounds.Of(tx, c)
	p.lacking = p.limits.Lacking()
	p.supplies.Missing = cmp.Or(p.lacking, p.supplies.Missing, p.otherWriter())
	slices.SortStableFunc(p.jobs, func(a, b *v1.Job) int { return cmp.Compare(a.Metadata.UID, b.Metadata.UID) })
	p.recover()
	p.abandonHeld()
	p.followNode()
	ready := p.bind()
	if p.status.Binding.Node != "" {
		ready = p.supplyNode()
	} else if clockProblem, err := p.decide(); err != nil {
		return control.Result{}, err
	} else if clockProblem != "" {
		ready = notReady("WrongClock", "%s", clockProblem)
	}
	for _, j := range jobplan.SurplusRuns(&c.Spec, p.jobs) {
		p.remove(j, "it is beyond the history limit of cronjob "+name)
	}
	p.write(ready)
	return tx.Result(), nil
}

// recover keeps the runs between a backup and its restore from starting again.
func (p *cronPass) recover() {
	st := p.status
	if st.Recovered.IsZero() {
		return
	}
	if !meta.IsClockSetForCronJobs(st.Recovered) || st.Recovered.Before(st.Cursor) { // the clock of a spare machine
		p.tx.RequeueAfter(time.Minute)
		if !meta.IsClockSetForCronJobs(p.tx.Now()) {
			return
		}
		st.Recovered = p.tx.Now().UTC()
	}
	st.RunRecord, st.Recovered = jobplan.LostRuns(p.cronJob, st.RunRecord, st.Recovered), time.Time{}
	if b := &st.Binding; b.Node != "" {
		b.Continues, b.Turn = b.Turn, p.tx.Revision()
	}
}

// abandonHeld deletes the jobs that a restore has brought back, once they have no task. They may have done their work since the backup,
// and would hold up the next runs if they waited for a decision.
func (p *cronPass) abandonHeld() {
	for _, j := range jobplan.ActiveRuns(p.jobs) {
		if j.Status.Held && j.Status.Active == 0 && j.Metadata.Annotations[v1.AnnotationRunBy] == "" {
			p.tx.Warn(p.cronJob, "Abandoned", "job %s had not finished at the time of the backup; its result is unknown", j.Metadata.Name)
			p.remove(j, "it may have done its work since the backup")
		}
	}
}

// decide starts the run that is due. It returns what is wrong with the clock, if anything.
func (p *cronPass) decide() (string, error) {
	c, active := p.cronJob, jobplan.ActiveRuns(p.jobs)
	in := jobplan.Timetable{CronJob: c, Record: p.status.RunRecord, Now: p.tx.Now(), Active: len(active), Refuse: func(at time.Time) v1.MissReason {
		if c.Spec.Node != "" {
			return v1.MissNodeUnavailable
		}
		if _, taken := control.Get[v1.Job](p.tx, v1.RunName(c.Metadata.Name, at)); taken {
			return v1.MissNameTaken
		}
		if p.lacking != "" && len(active) > 0 { // which must not make way for a run that cannot start
			return v1.MissStillRunning
		}
		return ""
	}}
	outdated := slices.DeleteFunc(slices.Clone(active), func(j *v1.Job) bool { return !p.isOutdated(j) })
	in.Active -= len(outdated)
	jobplan.NoteSuccess(&in, p.jobs)
	d, err := jobplan.DecideRuns(in)
	if err != nil {
		return "", err
	}
	p.status.RunRecord = d.Record
	p.tx.RequeueAfter(d.After)
	if d.Start.IsZero() {
		return d.Clock, nil
	}
	for _, j := range outdated {
		p.tx.Warn(c, "Replaced", "job %s never started, and the CronJob has changed since", j.Metadata.Name)
		p.remove(j, "the next run replaces it")
	}
	if d.Replace {
		p.replace(jobplan.ActiveRuns(p.jobs))
	}
	p.create(v1.JobFromCronJob(c, v1.RunName(c.Metadata.Name, d.Start)), d.Start)
	return "", nil
}

func (p *cronPass) replace(active []*v1.Job) {
	for _, j := range active {
		p.tx.Warn(p.cronJob, "Replaced", "job %s had not finished, and concurrencyPolicy is Replace", j.Metadata.Name)
		p.remove(j, "the next run replaces it")
	}
}

func (p *cronPass) create(j *v1.Job, scheduled time.Time) {
	at := v1.FormatRunTime(scheduled, p.cronJob.Spec.TimeZone)
	j.Metadata.Owner = meta.OwnerOf(p.cronJob)
	p.tx.Reason(j, p.cronJob, "it is the run of %s", at)
	p.tx.Create(j)
	p.tx.Event(p.cronJob, "Started", "job %s is the run of %s", j.Metadata.Name, at)
	p.jobs = append(p.jobs, j)
}

// remove deletes a job, unless there is no room beside the status and a new job. Then the next pass does.
func (p *cronPass) remove(j *v1.Job, why string) {
	if p.tx.Room() <= 2 {
		p.tx.Requeue()
		return
	}
	p.tx.Reason(j, nil, "%s", why)
	p.tx.Delete(j)
	p.jobs = slices.DeleteFunc(slices.Clone(p.jobs), func(x *v1.Job) bool { return x == j })
}

func (p *cronPass) write(ready meta.Condition) {
	c, st := p.cronJob, p.status
	if n := st.MissedTotal - c.Status.MissedTotal; n > 0 && len(st.Missed) > 0 {
		last, more := st.Missed[len(st.Missed)-1], ""
		if n > last.Count {
			more = fmt.Sprintf("; and %d before", n-last.Count)
		}
		p.tx.Warn(c, "Missed", "missed %s%s", last.Describe(c.Spec.TimeZone), more)
	}
	st.ObservedGeneration, st.Active = c.Metadata.Generation, nil
	for _, j := range jobplan.ActiveRuns(p.jobs) {
		st.Active = append(st.Active, j.Metadata.Name)
	}
	if ready.Status == meta.True && c.Spec.Suspend {
		ready.Reason, ready.Message = "Suspended", "no runs start until it is resumed"
	}
	ready.Type = v1.ConditionReady
	st.Conditions = st.Conditions.With(ready, p.tx.Now())
	control.Modify(p.tx, c, func(c *v1.CronJob) { c.Status = *st })
}

func notReady(reason, format string, args ...any) meta.Condition {
	return meta.Condition{Status: meta.False, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

func scheduled(by string) meta.Condition {
	return meta.Condition{Status: meta.True, Reason: "Scheduled", Message: by + " starts its runs"}
}
