// Package fences passes a change of internal or egress on to the tasks that exist, in place. It is a controller of its
// own, so that no pause, wait or rollback of an update holds it up.
package fences

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/fence"
)

// Controller works on one service or job at a time. Its items are the values of spec.service of their tasks.
type Controller struct{}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "fences", Kind: "Service", Runs: control.OnLeader, Batch: true,
		OtherItems: func(s *control.Snapshot) []string {
			return asItems(trigger.Names(s, v1.JobKind, func(j *v1.Job) bool { return !j.Status.Finished() }))
		},
		Reads: []control.Input{
			{Kind: "Service", Same: trigger.SameGeneration},
			control.On(jobChanged),
			{Kind: "CronJob", Same: trigger.SameGeneration, Dependents: jobsOf},
			control.On(taskArrived),
		},
		Writes: []string{"Task.spec.{internal,egress}", "Job.spec.{internal,egress}"},
	}
}

func asItems(jobs []string) []string {
	for i, name := range jobs {
		jobs[i] = v1.JobService(name)
	}
	return jobs
}

func jobsOf(s *control.Snapshot, cronJob meta.Key) []string {
	return asItems(trigger.Indexed(s, v1.JobKind, v1.ByCronJob, cronJob.Name))
}

func jobChanged(old, new *v1.Job) []string {
	if new == nil || old != nil && trigger.SameGeneration(old, new) {
		return nil
	}
	return []string{v1.JobService(new.Metadata.Name)}
}

// taskArrived triggers a run for a new task, which may have been made of an earlier spec.
func taskArrived(old, new *v1.Task) []string {
	if new == nil || old != nil && old.Metadata.Owner == new.Metadata.Owner {
		return nil
	}
	return []string{new.Spec.Service}
}

// Reconcile implements control.Controller.
func (Controller) Reconcile(_ context.Context, tx *control.Tx, item string) (control.Result, error) {
	name, isJob := v1.JobOfService(item)
	if !isJob {
		if svc, ok := control.Get[v1.Service](tx, name); ok {
			updateTasks(tx, svc, item)
		}
	} else if j, ok := control.Get[v1.Job](tx, name); ok && !followCronJob(tx, j) {
		updateTasks(tx, j, item)
	}
	return tx.Result(), nil
}

// followCronJob gives an unfinished job the fence of its CronJob, also if a user has started it. It reports whether the
// job lacked that.
func followCronJob(tx *control.Tx, j *v1.Job) bool {
	c, ok := control.Get[v1.CronJob](tx, j.Metadata.Labels[v1.CronJobLabel])
	if !ok || j.Status.Finished() || j.Spec.Debug != nil {
		return false
	}
	due := fence.Own(c)
	isOwn := j.Metadata.Owner == meta.OwnerOf(c) || j.Metadata.Owner.Kind == ""
	if !isOwn || fence.Own(j).Equal(due) || due.Obstacle(&j.Spec.TaskTemplate) != "" {
		return false
	}
	control.Modify(tx, j, func(j *v1.Job) { due.Give(j) })
	tx.Requeue()
	return true
}

func updateTasks(tx *control.Tx, workload meta.Object, item string) {
	for _, t := range control.Where[v1.Task](tx, v1.ByService, item) {
		isOver := t.Spec.Job != "" && t.Status.Phase.Terminal() // a job may keep many of them
		if isOver || t.Metadata.Owner.UID != workload.Meta().UID {
			continue
		}
		due := fence.Due(workload, t)
		if fence.Own(t).Equal(due) {
			continue
		}
		if tx.Room() == 0 {
			tx.Requeue()
			return
		}
		control.Modify(tx, t, func(t *v1.Task) { due.Give(t) })
	}
}
