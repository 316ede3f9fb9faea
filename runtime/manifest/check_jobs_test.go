package manifest

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestCorrectedJobIsNotReportedAsFailed(t *testing.T) {
	failed := meta.New[v1.Job]("migrate")
	failed.Spec.Image = "a:1"
	failed.Status.Conditions = meta.Conditions{{Type: v1.ConditionFailed, Status: meta.True}}
	failed.Status.FailedRun = v1.JobRun(failed)
	for image, want := range map[string]int{"a:1": 1, "a:2": 0} {
		to := *failed
		to.Spec.Image = image
		c := newChecker(Plan{Steps: []Step{{Key: to.Key(), From: failed, To: &to}}}, nil)
		c.failedJobs()
		if len(c.findings) != want {
			t.Errorf("with image %s: findings = %v, want %d", image, c.findings, want)
		}
	}
}
