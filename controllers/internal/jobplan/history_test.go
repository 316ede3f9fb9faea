package jobplan

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestLastFailureOutlastsTheHistory(t *testing.T) {
	spec := &v1.CronJobSpec{SuccessfulJobsHistoryLimit: new(0), FailedJobsHistoryLimit: new(0)}
	for history, want := range map[string]string{
		"failed1":         "",
		"failed1 running": "",
		"failed1 failed2": "failed1",
		"good failed1":    "good",
		"failed1 good":    "good failed1",
	} {
		var jobs []*v1.Job
		for name := range strings.FieldsSeq(history) {
			j := meta.New[v1.Job](name)
			if name == "good" {
				j.Status.Conditions = meta.Conditions{{Type: v1.ConditionComplete, Status: meta.True}}
				j.Status.CompletionTime = time.Unix(1, 0)
			} else if name != "running" {
				j.Status.Conditions = meta.Conditions{{Type: v1.ConditionFailed, Status: meta.True}}
			}
			jobs = append(jobs, j)
		}
		var removed []string
		for _, j := range SurplusRuns(spec, jobs) {
			removed = append(removed, j.Metadata.Name)
		}
		if got := strings.Join(removed, " "); got != want {
			t.Errorf("%s: removed = %q, want %q", history, got, want)
		}
	}
}
