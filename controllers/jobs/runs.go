package jobs

import (
	"context"
	"slices"
	"strconv"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// WithRuns is the job controller, except for the unfinished jobs that a node runs by itself. Their status and tasks follow its report.
type WithRuns struct{ control.Controller }

// Contract implements control.Controller.
func (c WithRuns) Contract() control.Contract {
	contract := c.Controller.Contract()
	contract.Reads = append(slices.Clip(contract.Reads), control.On(openRuns))
	return contract
}

func openRuns(_, new *v1.CronJob) []string {
	if new == nil {
		return nil
	}
	return new.Status.Binding.Open
}

// Reconcile implements control.Controller.
func (c WithRuns) Reconcile(ctx context.Context, tx *control.Tx, name string) (control.Result, error) {
	j, ok := control.Get[v1.Job](tx, name)
	if !ok || j.Metadata.Annotations[v1.AnnotationRunBy] == "" || j.Metadata.Owner.Kind != v1.CronJobKind.Name || j.Status.Finished() {
		return c.Controller.Reconcile(ctx, tx, name)
	}
	cronJob, ok := control.Get[v1.CronJob](tx, j.Metadata.Owner.Name)
	if !ok || j.Metadata.Owner != meta.OwnerOf(cronJob) || cronJob.Status.Report.Turn != cronJob.Status.Binding.Turn {
		return control.Result{}, nil
	}
	for _, r := range cronJob.Status.Report.Runs {
		if v1.RunName(cronJob.Metadata.Name, r.Scheduled) == name {
			return show(tx, j, cronJob.Status.Binding.Node, r), nil
		}
	}
	return control.Result{}, nil
}

// show creates the tasks of a run that are new, and copies its status. The tasks have no Secrets, and are on the node that reports them:
// a report gains a node nothing.
func show(tx *control.Tx, j *v1.Job, node string, r v1.ReportedRun) control.Result {
	tx.Explain(j, "node %s runs it on its own; this is its last report", node)
	count := j.Status.Count
	for _, reported := range r.Tasks {
		if _, exists := control.Get[v1.Task](tx, v1.JobTaskName(j.Metadata.Name, reported.Slot)); exists || reported.Slot <= count {
			continue
		}
		if tx.Room() <= 1 {
			control.Modify(tx, j, func(j *v1.Job) { j.Status.Count = count })
			tx.Requeue()
			return tx.Result()
		}
		t := v1.NewJobTask(j, reported.Slot)
		for m := range t.Spec.AllMounts() {
			m.Share = nil
		}
		for _, tag := range t.Spec.Tags() { // it has asked no registry, so its digests are no news about the tags
			t.Metadata.Annotate(v1.PullPolicyKey(tag.Container), string(v1.PullIfNotPresent))
		}
		t.Metadata.Finalizers, t.Spec.Node = nil, node
		t.Metadata.Annotate(v1.AnnotationRunUID, strconv.FormatInt(v1.RunUID(r.Scheduled, reported.Slot), 10))
		t.Status = v1.TaskStatus{Phase: reported.Phase, Reason: reported.Reason, ExitCode: reported.ExitCode}
		tx.Reason(t, j, "node %s started it on its own", node)
		tx.Create(t)
		count = reported.Slot
	}
	status := *meta.CloneOf(&r.Status)
	status.ObservedGeneration, status.Count = j.Metadata.Generation, max(count, status.Count)
	control.Modify(tx, j, func(j *v1.Job) { j.Status = status })
	if failed := status.Conditions.Find(v1.ConditionFailed); failed.Status == meta.True {
		tx.Warn(j, "Failed", "%s", failed.Message)
	} else if status.Finished() {
		tx.Event(j, "Completed", "%s", status.Conditions.Find(v1.ConditionComplete).Message)
	}
	return control.Result{}
}
