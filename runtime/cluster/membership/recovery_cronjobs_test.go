package membership

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestRecoveryMarksCronJobs(t *testing.T) {
	now := time.Unix(1800000000, 0)
	got := asRecovered([]meta.Object{meta.New[v1.CronJob]("export")}, now)
	if at := got[0].(*v1.CronJob).Status.Recovered; !at.Equal(now) {
		t.Errorf("recovered at %s", at)
	}
}

func TestRecoveryHoldsRuns(t *testing.T) {
	run := meta.New[v1.Job]("export-1800000000")
	run.Metadata.Owner = meta.OwnerOf(meta.New[v1.CronJob]("export"))
	if !asRecovered([]meta.Object{run}, time.Now())[0].(*v1.Job).Status.Held {
		t.Error("the job may start another task")
	}
}
