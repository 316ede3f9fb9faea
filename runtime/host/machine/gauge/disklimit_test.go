package gauge

import (
	"testing"
	"time"
)

// Files are counted when the disk has grown by enough for the limit to be reached, and seldom otherwise.
func TestDiskUseIsCountedSeldom(t *testing.T) {
	const mib = 1 << 20
	begin := time.Now()
	d := taskDiskUsage{limit: 100 * mib}
	if !d.due(7*mib, begin) {
		t.Error("a task that has just been taken over is not counted")
	}
	d.count(20*mib, begin, begin.Add(time.Second))
	for _, x := range []struct {
		after time.Duration
		used  int64 // of the disk
		due   bool
	}{
		{40 * time.Second, 7 * mib, false},
		{41 * time.Second, 40 * mib, false},  // 33 of the 80 that are left
		{42 * time.Second, 10 * mib, false},  // others have removed something
		{43 * time.Second, 18 * mib, true},   // 41 have come
		{10 * time.Second, 900 * mib, false}, // counting took a second, and takes a twentieth of the time
		{2 * time.Minute, 900 * mib, true},   // that is over
	} {
		if got := d.due(x.used, begin.Add(x.after)); got != x.due {
			t.Errorf("after %s with %d MiB in use: %v", x.after, x.used/mib, got)
		}
	}
	d.count(20*mib, begin, begin)
	if d.due(900*mib, begin.Add(time.Hour)) {
		t.Error("counted where nothing has changed")
	}
	if !d.due(901*mib, begin.Add(time.Hour)) {
		t.Error("a small change is never looked at")
	}
}
