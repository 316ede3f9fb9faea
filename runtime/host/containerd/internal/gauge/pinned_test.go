package gauge

import (
	"os"
	"testing"
	"time"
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
	if n := EstimateOpenFiles(os.Getpid()); n < opened {
		t.Errorf("EstimateOpenFiles = %d, want at least %d", n, opened)
	}
}
