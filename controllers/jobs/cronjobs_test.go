package jobs

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/store"
)

func TestRemovalsThatDoNotFitGoOnAtOnce(t *testing.T) {
	c := meta.New[v1.CronJob]("report")
	c.Metadata.UID, c.Spec.Schedule = 1, "0 3 * * *"
	c.SetDefaults()
	all := []meta.Object{c}
	for i := range store.MaxOps {
		j := v1.JobFromCronJob(c, v1.RunName("report", controltest.Start.AddDate(0, 0, -1-i)))
		j.Metadata.Owner, j.Status.Held = meta.OwnerOf(c), true
		all = append(all, j)
	}
	contract := CronJobs{}.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, controltest.Start)
	result, err := CronJobs{}.Reconcile(t.Context(), tx, "report")
	if err != nil || result.After != time.Nanosecond {
		t.Errorf("it goes on in %s (%v), want at once", result.After, err)
	}
}
