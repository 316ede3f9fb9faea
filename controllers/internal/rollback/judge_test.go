package rollback

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestSkips(t *testing.T) {
	// A letter for each number: good, bad, or "-" for the number that the restored revision had.
	for history, want := range map[string]bool{
		"-b":    false,
		"-bb":   false,
		"g-b":   false,
		"-g-bb": false,
		"-gb":   true,
		"-gbb":  true,
	} {
		var all []*v1.Revision
		restored := &v1.Revision{Spec: v1.RevisionSpec{Number: 1}}
		for _, state := range history {
			if state != '-' {
				all = append(all, &v1.Revision{Spec: restored.Spec, Status: v1.RevisionStatus{Good: state == 'g'}})
			}
			restored.Spec.Number++
		}
		if got := Skips(restored, append(all, restored)); got != want {
			t.Errorf("Skips after %s = %t, want %t", history, got, want)
		}
	}
}

func TestWaitingForADiskOfVolumesIsExcused(t *testing.T) {
	for cause, want := range map[string]excuse{v1.CauseDiskFault: strongExcuse, "memory": noExcuse} {
		task := meta.New[v1.Task]("db-1-2")
		task.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "db"}}
		task.Status.Pending = []v1.PendingReason{{Cause: cause}}
		if got := new(Judge).excuseOf(meta.New[v1.Service]("db"), task); got != want {
			t.Errorf("excuse of a task that is pending for %s = %d, want %d", cause, got, want)
		}
	}
}
