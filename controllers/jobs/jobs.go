// Package jobs runs Jobs and CronJobs.
package jobs

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// This file creates the tasks of each job until enough of them have succeeded, or the job has failed.

// Controller works on one Job at a time.
type Controller struct{}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: v1.JobFinalizer, Kind: "Job", Runs: control.OnLeader,
		Reads: bounds.Inputs(v1.JobKind, []control.Input{
			{Kind: "Job"},
			{Kind: "Job", Dependents: jobsUsing},
			{Kind: "Job", Items: jobsAwaitedBy},
			{Kind: "Service", Dependents: jobsUsing},
			{Kind: "Service", Items: jobsAwaitedBy},
			control.On(writerChanged),
			{Kind: "CronJob", Items: jobsAwaitedBy},
			control.On(activeWriters),
			control.On(jobOf),
			{Kind: "Node", Same: control.Same(sameNode), Items: trigger.All},
			{Kind: "Secret", Dependents: jobsUsing},
			{Kind: "Config", Dependents: jobsUsing},
			{Kind: "Volume", Dependents: jobsUsing},
			control.On(volumeRestored),
			{Kind: "ImageCopy", Items: control.NoItems},
			{Kind: "Cluster", Items: control.NoItems},
		}),
		Owns:      []string{"Task"},
		Writes:    []string{"Job", "Job.status", "Task.spec.stop", "Task.spec.dependsOn", "Task.metadata.owner"},
		Finalizer: []string{"Task", "Job"},
	}
}

func jobOf(old, new *v1.Task) []string {
	if job := cmp.Or(new, old).Spec.Job; job != "" {
		return []string{job}
	}
	return nil
}

func sameNode(a, b *v1.Node) bool {
	sameDisks := a.Status.DiskFault.Reason == b.Status.DiskFault.Reason && a.Status.VolumesFault.Reason == b.Status.VolumesFault.Reason
	sameHealth := a.Status.State == b.Status.State && sameDisks
	sameFit := a.Spec == b.Spec && v1.SameFeatures(a, b) && v1.SamePlacementAttributes(a, b) && slices.Equal(a.Status.Platforms, b.Status.Platforms)
	sameHomes := slices.Equal(a.Status.HostData, b.Status.HostData) && maps.Equal(a.Status.Devices, b.Status.Devices)
	return sameHealth && sameFit && sameHomes
}

// jobsUsing returns the unfinished jobs that refer to an object.
func jobsUsing(s *control.Snapshot, key meta.Key) (names []string) {
	s.Where(v1.JobKind.Name, v1.BySource, key.String(), func(o meta.Object) {
		if !o.(*v1.Job).Status.Finished() {
			names = append(names, o.Key().Name)
		}
	})
	return names
}

// maxWrites is how many tasks one commit writes, so that a large job does not hold up services.
const maxWrites = 32

// Reconcile implements control.Controller.
func (Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	tasks := control.Where[v1.Task](tx, v1.ByService, v1.JobService(name))
	j, ok := control.Get[v1.Job](tx, name)
	if !ok || !j.Metadata.Deleted.IsZero() {
		return release(tx, j, tasks), nil
	}
	startsAgain := func() bool { return startOver(tx, j) || followRestores(tx, j) }
	if adopt(tx, j, tasks) || startsAgain() || updateDependencies(tx, j, tasks) {
		tx.Requeue()
		return tx.Result(), nil
	}
	in := jobplan.Input{Job: j, Tasks: tasks, Now: tx.Now(), Room: tx.RoomFor(slices.Repeat([]meta.Object{j}, maxWrites+1)) - 1}
	var supplies *jobplan.Supplies
	var clients []string
	limits := bounds.Of(tx, j)
	if !j.Status.Finished() {
		supplies, in.Nodes = jobplan.Supply(tx, &j.Spec.TaskTemplate), control.List[v1.Node](tx)
		in.Nodes = append([]*v1.Node{}, in.Nodes...) // no node is not the same as unknown
		in.Blocked = cmp.Or(limits.Lacking(), supplies.Missing)
		if bounds.IsOrphan(tx, j) {
			in.Blocked = "its CronJob is deleted"
		}
		in.Fit = func(tasks int) (int, string) { return limits.Room().TakeUpTo(tasks) }
		in.Awaited = jobplan.Awaited(tx, j)
		clients = dependencies.Clients(tx, j.Key())
		if earlier := dependencies.Superseded(tx, clients); earlier != nil {
			in.Migration = health.DescribeMigrationWait(earlier)
			tx.RequeueAfter(dependencies.RecheckInterval)
		} else if client := dependencies.MovedOn(tx, tasks); len(clients) == 0 && client != "" {
			in.Migration = "it is not retried, since service " + client + " waits for another migration now"
		}
		in.InTheWay = func(t *v1.Task) bool { return blocksService(tx, t) }
		in.Home = func(t *v1.Task) string { return homeOf(tx, j, t) }
		in.Volume = func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](tx, name) }
	}
	in.Needed = isNeeded(tx, j) || j.Status.Finished() && mayRunAgain(tx, j)
	p := jobplan.Decide(in)
	p.Status.FailedRun = failedRun(j, &p.Status)
	if !j.Status.Finished() && !p.Status.CompletionTime.IsZero() {
		p.Status.UndoneIn = ""
	}
	if p.Expired {
		tx.Reason(j, nil, "its ttlSecondsAfterFinished has passed")
		tx.Delete(j)
		return control.Result{}, nil
	}
	for _, t := range p.Create {
		limits.Guard()
		supplies.Give(t)
		dependencies.MarkMigration(t, clients)
		t.Metadata.Annotate(v1.AnnotationHome, homeOf(tx, j, t))
	}
	write(tx, j, p)
	tx.RequeueAfter(p.After)
	return tx.Result(), nil
}

func write(tx *control.Tx, j *v1.Job, p jobplan.Plan) {
	for _, a := range p.Remove {
		tx.Reason(a.Task, nil, "%s", a.Reason)
		tx.Delete(a.Task)
	}
	for _, t := range p.Release {
		tx.Finalize(t, false)
	}
	for _, a := range p.Stop {
		tx.Reason(a.Task, j, "job %s stops it: %s", j.Metadata.Name, a.Reason)
		control.Modify(tx, a.Task, func(t *v1.Task) { t.Spec.Stop = a.Reason })
	}
	for _, t := range p.Create {
		tx.Reason(t, j, "job %s needs another task", j.Metadata.Name)
		tx.Create(t)
	}
	control.Modify(tx, j, func(j *v1.Job) { j.Status = p.Status })
	tx.Finalize(j, p.Held)
	for _, e := range p.Events {
		if e.Warning {
			tx.Warn(j, e.Reason, "%s", e.Message)
		} else {
			tx.Event(j, e.Reason, "%s", e.Message)
		}
	}
	for _, text := range p.Notes {
		tx.Explain(j, "%s", text)
	}
}

// adopt gives an owner to tasks that were created in the same commit as their job, and releases those of an earlier job of its name. It
// reports whether there were any.
func adopt(tx *control.Tx, j *v1.Job, tasks []*v1.Task) (found bool) {
	for _, t := range tasks {
		switch {
		case tx.Room() == 0:
			return true
		case t.Metadata.Owner.Kind == "":
			found = true
			control.Modify(tx, t, func(t *v1.Task) { t.Metadata.Owner = meta.OwnerOf(j) })
		case !jobplan.Owns(j, t) && slices.Contains(t.Metadata.Finalizers, v1.JobFinalizer):
			found = true
			tx.Finalize(t, false)
		}
	}
	return found
}

// release lets go of a deleted job, which may be nil, and of its tasks. The collector deletes them.
func release(tx *control.Tx, j *v1.Job, tasks []*v1.Task) control.Result {
	for _, t := range tasks {
		if tx.Room() <= 1 {
			tx.Requeue()
			return tx.Result()
		}
		if t.Metadata.Owner.Kind == "" {
			control.Modify(tx, t, func(t *v1.Task) { t.Metadata.Owner = meta.Owner{Kind: v1.JobKind.Name, Name: t.Spec.Job} })
		}
		tx.Finalize(t, false)
	}
	if j != nil {
		tx.Finalize(j, false)
	}
	return control.Result{}
}
