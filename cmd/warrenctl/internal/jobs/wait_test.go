package jobs

import (
	"io"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// A corrected job has its old status until the leader has seen the change.
func TestCorrectedJobIsAwaited(t *testing.T) {
	j := meta.New[v1.Job]("migrate")
	j.Status.Conditions = meta.Conditions{{Type: v1.ConditionFailed, Status: meta.True}}
	j.Status.FailedRun = v1.JobRun(j)
	j.Spec.Image = "shop:2"
	w := &waiter{p: &ctl.Program{Err: io.Discard}, succeeded: map[string]int{"migrate": 0}, blocked: map[string]string{}}
	if err := w.take("migrate", j); err != nil {
		t.Errorf("take = %v, want the wait to continue", err)
	}
}
