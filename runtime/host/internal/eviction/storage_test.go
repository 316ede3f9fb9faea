package eviction

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/internal/tasklist"
	"warren.io/warren/runtime/internal/machine/shortage"
)

func TestHostPathGrowsByWhatItsOwnerWrites(t *testing.T) {
	var d diskWatch
	for _, step := range []struct{ size, written, want int64 }{
		{100, 5, 100},
		{300, 6, 101},   // another program writes
		{350, 900, 151}, // the task appends, and overwrites
		{250, 900, 51},
		{260, 10, 51}, // it was restarted
	} {
		if got := d.chargeHostPath(shortage.Account{ID: "/var/log", Used: step.size}, step.written); got.Used != step.want {
			t.Errorf("with a size of %d and %d written, used = %d, want %d", step.size, step.written, got.Used, step.want)
		}
	}
}

func TestWriterOfThePoolNeedsItsDisk(t *testing.T) {
	db := tenant{group: "none"}
	db.storage = []Dir{
		{Path: t.TempDir() + "/unwritten", disk: "/data", device: 1, IsRoot: true},
		{Path: t.TempDir(), disk: "/pool", device: 2, Lasts: true},
	}
	for resource, isNeeded := range map[v1.SharedResource]bool{v1.SharedDisk: true, v1.SharedInodes: false} {
		s := New(t.Context(), Config{Tasks: func() tasklist.List { return tasklist.List{} }})
		d, u := &diskWatch{pool: 2}, shortage.Usage{Partial: true}
		for u.Partial {
			u = s.measureStorage(&shortage.Tracker{Resource: resource, Path: "/data"}, d, []tenant{db}, time.Now(), false)
		}
		if at := u.Tasks[0].WroteAt; at.IsZero() == isNeeded {
			t.Errorf("%s: last write = %v", resource, at)
		}
		for _, a := range u.Tasks[0].Accounts {
			if a.Used != 0 {
				t.Errorf("%s: it is charged with %+v", resource, a)
			}
		}
	}
}
