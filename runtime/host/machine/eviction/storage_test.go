package eviction

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/shortage"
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

func TestWhoCanWriteToADisk(t *testing.T) {
	root := Dir{Path: t.TempDir(), disk: "/data", device: 1, IsRoot: true}
	volume := Dir{Path: t.TempDir(), disk: "/data", device: 1, Lasts: true}
	pooled := Dir{Path: t.TempDir(), disk: "/pool", device: 2, Lasts: true}
	elsewhere := Dir{Path: t.TempDir(), disk: "/usb", device: 3, Lasts: true}
	readOnly := &host.Task{Template: v1.TaskTemplate{ReadOnlyRootFilesystem: true}}
	for name, c := range map[string]struct {
		task          *host.Task
		dirs          []Dir
		space, inodes bool
	}{
		"its own files":        {nil, []Dir{root}, true, true},
		"a read-only root":     {readOnly, []Dir{root}, false, false},
		"a volume":             {readOnly, []Dir{root, volume}, true, true},
		"a volume in the pool": {readOnly, []Dir{pooled}, true, false},
		"another disk":         {readOnly, []Dir{root, elsewhere}, false, false},
	} {
		for resource, want := range map[v1.SharedResource]bool{v1.SharedDisk: c.space, v1.SharedInodes: c.inodes} {
			s := New(t.Context(), Config{Tasks: func() lifecycle.TaskList { return lifecycle.TaskList{} }})
			all := []tenant{{group: "none", want: c.task, tenancy: tenancy{storage: c.dirs}}}
			tracker := &shortage.Tracker{Resource: resource, Path: "/data"}
			u := s.measureStorage(tracker, &diskWatch{pool: 2}, all, time.Now(), false)
			if got := len(u.Tasks) == 1; got != want {
				t.Errorf("a task with %s needs %s: %t, want %t", name, resource, got, want)
			}
		}
	}
}
