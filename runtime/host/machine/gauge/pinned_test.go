package gauge

import (
	"os"
	"slices"
	"testing"
	"time"

	"warren.io/warren/runtime/host/machine/shortage"
)

func TestPinnedTotal(t *testing.T) {
	var total PinnedTotal
	now := time.Now()
	for _, step := range []struct {
		name           string
		files          int64
		isLow          bool
		measured, want int64 // MiB
	}{
		{"the files of other programs pin nothing of the tasks", 100000, false, 0, 0},
		{"a task opens sockets", 150000, false, 60, 60},
		{"a steady machine is not measured", 150500, false, 30, 60},
		{"unless memory is low", 150500, true, 30, 30},
		{"large tables pin no more than the open files do", 8192, false, 80, 10},
	} {
		now = now.Add(time.Minute)
		got := total.Update(now, step.files, step.isLow, func() int64 { return step.measured << 20 }) >> 20
		if got != step.want {
			t.Errorf("%s: %d MiB, want %d", step.name, got, step.want)
		}
	}
}

func TestEstimateOpenFiles(t *testing.T) {
	const opened = 300
	for range opened {
		write(t, os.DevNull, 0)
	}
	self, machine := []int{os.Getpid()}, shortage.Level{Size: 9000, Free: 7000}
	if n := EstimateOpenFiles(self, machine); n < opened || n >= 2000 {
		t.Errorf("one process has %d files, want at least %d and fewer than the machine", n, opened)
	}
	if n := EstimateOpenFiles(slices.Repeat(self, 50), machine); n != 2000 {
		t.Errorf("50 processes that share their files have %d, want the machine's 2000", n)
	}
}
