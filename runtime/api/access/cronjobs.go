package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// maxReport is the size of a worker's report about a CronJob. It leaves room for what the leader writes into the same object.
const maxReport = 256 << 10

// checkReport bounds what a worker says about a CronJob that is bound to it. The leader creates Jobs and Tasks from that, all with the
// template of the CronJob and on that worker.
func checkReport(c *v1.CronJob) error {
	r := &c.Status.Report
	if data, err := json.Marshal(r); err != nil || len(data) > maxReport || len(r.Runs) > v1.MaxReportedRuns ||
		len(r.Record.Decided) > v1.MaxDecidedPeriods || len(r.Record.Missed) > v1.MaxMissedRanges {
		return errors.New("the report is too large")
	}
	if r.Turn > c.Status.Binding.Turn {
		return fmt.Errorf("turn %d has not begun", r.Turn)
	}
	names := map[string]bool{}
	for _, run := range r.Runs {
		j := v1.JobFromCronJob(c, v1.RunName(c.Metadata.Name, run.Scheduled))
		j.Spec.Image = run.Image
		var p meta.Problems
		if j.SetDefaults(); names[j.Metadata.Name] {
			return fmt.Errorf("run %s is reported twice", j.Metadata.Name)
		}
		if j.Validate(&p); p.Err() != nil {
			return fmt.Errorf("run %s: %w", j.Metadata.Name, p.Err())
		}
		names[j.Metadata.Name] = true
		invalid := func(t v1.ReportedTask) bool {
			return t.Slot < 1 || t.Slot > v1.MaxCompletions || t.Phase != "" && !t.Phase.Terminal()
		}
		if len(run.Tasks) > v1.MaxRunTasks || slices.ContainsFunc(run.Tasks, invalid) {
			return fmt.Errorf("run %s has invalid tasks, or too many", j.Metadata.Name)
		}
	}
	return nil
}

// runsNeedImage reports whether the template of a bound CronJob names an image. Its node fetches that ahead of any task.
func runsNeedImage(c *v1.CronJob, image string) bool {
	t, b := &v1.Task{Spec: v1.TaskSpec{TaskTemplate: c.Spec.JobTemplate.TaskTemplate}}, &c.Status.Binding
	t.Metadata.Annotate(v1.AnnotationContainerImages, b.Images.String())
	t.Metadata.Annotate(v1.AnnotationLastImages, b.LastImages.String())
	return b.Node == c.Spec.Node && v1.NamesImage(t, image)
}
