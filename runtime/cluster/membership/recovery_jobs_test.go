package membership

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestRecoveryHoldsUnfinishedJobs(t *testing.T) {
	open, done := meta.New[v1.Job]("open"), meta.New[v1.Job]("done")
	open.Metadata.Annotate(v1.AnnotationJobResume, "true") // after an earlier recovery
	done.Status.Conditions = meta.Conditions{{Type: v1.ConditionComplete, Status: meta.True}}
	all := asRecovered([]meta.Object{open, done}, time.Now())
	if j := all[0].(*v1.Job); !j.Status.Held || len(j.Metadata.Annotations) > 0 || all[1].(*v1.Job).Status.Held {
		t.Errorf("got %+v and %+v", j, all[1])
	}
}

// A node does not start the task of a job that has started before.
func TestRecoveryDoubtsUnstartedTasksOfJobs(t *testing.T) {
	placed, pending, ofService := meta.New[v1.Task]("a.1"), meta.New[v1.Task]("a.2"), meta.New[v1.Task]("a-1-1")
	placed.Spec.Job, pending.Spec.Job, placed.Spec.Node, ofService.Spec.Node = "a", "a", "n", "n"
	for i, o := range asRecovered([]meta.Object{placed, pending, ofService}, time.Now()) {
		if at := o.(*v1.Task).Status.StartedAt; at.IsZero() == (i == 0) {
			t.Errorf("%s has started at %s", o.Key(), at)
		}
	}
}
