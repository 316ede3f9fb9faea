package access

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestWorkerOnlyReportsOnItsCronJobs(t *testing.T) {
	mem, w := asWorker()
	for _, node := range []string{"w1", "w2"} {
		c := meta.New[v1.CronJob](node)
		c.Spec.Schedule, c.Spec.Node, c.Spec.JobTemplate.Image = "@daily", node, "web:1"
		c.Status.Binding = v1.CronBinding{Node: node, Turn: 5}
		c.SetDefaults()
		if _, err := mem.Commit(t.Context(), store.CreateOp(c)); err != nil {
			t.Fatal(err)
		}
	}
	own, other := meta.Key{Kind: "CronJob", Name: "w1"}, meta.Key{Kind: "CronJob", Name: "w2"}
	if _, err := w.Get(t.Context(), other); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("it reads the CronJob of another node: %v", err)
	}
	report := func(key meta.Key, change func(*v1.CronJob, *v1.CronReport)) error {
		_, err := w.Commit(t.Context(), attempt{key: key, change: func(o meta.Object) {
			c := o.(*v1.CronJob)
			c.Status.Report = v1.CronReport{Turn: 5, Runs: []v1.ReportedRun{{Scheduled: time.Unix(1800000000, 0), Image: "web:1", Tasks: []v1.ReportedTask{{Slot: 1}}}}}
			change(c, &c.Status.Report)
		}}.op(mem))
		return err
	}
	if report(other, func(*v1.CronJob, *v1.CronReport) {}) == nil {
		t.Error("it reports for another node")
	}
	for want, change := range map[string]func(*v1.CronJob, *v1.CronReport){
		"status.binding.sources": func(c *v1.CronJob, _ *v1.CronReport) {
			c.Status.Binding.Sources = []v1.Source{{Kind: "Secret", Name: "db"}}
		},
		"spec.schedule":  func(c *v1.CronJob, _ *v1.CronReport) { c.Spec.Schedule = "@hourly" },
		"has not begun":  func(_ *v1.CronJob, r *v1.CronReport) { r.Turn++ },
		"too large":      func(_ *v1.CronJob, r *v1.CronReport) { r.Runs = slices.Repeat(r.Runs, v1.MaxReportedRuns+1) },
		"reported twice": func(_ *v1.CronJob, r *v1.CronReport) { r.Runs = slices.Repeat(r.Runs, 2) },
		"spec.image":     func(_ *v1.CronJob, r *v1.CronReport) { r.Runs[0].Image = "" },
		"invalid tasks":  func(_ *v1.CronJob, r *v1.CronReport) { r.Runs[0].Tasks[0].Slot = 0 },
	} {
		if err := report(own, change); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := report(own, func(*v1.CronJob, *v1.CronReport) {}); err != nil {
		t.Error(err)
	}
}

func TestBoundNodeGetsOnlyTheImagesOfTheTemplate(t *testing.T) {
	c, shown := meta.New[v1.CronJob]("export"), aTask("export-1800000000.1", "w1")
	c.Spec.Node, c.Spec.JobTemplate.Image = "w1", "export:1"
	c.Status.Binding = v1.CronBinding{Node: "w1", Images: v1.PinnedImages{}.With("export:1", "sha256:export")}
	shown.Metadata.Annotate(v1.AnnotationRunUID, "7")
	for image, want := range map[string]bool{"docker.io/library/export:1": true, "sha256:export": true, shown.Spec.Image: false} {
		if got := needImage([]meta.Object{c, shown}, image); got != want {
			t.Errorf("%s: %v", image, got)
		}
	}
}
