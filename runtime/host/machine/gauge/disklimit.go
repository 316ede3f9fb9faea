package gauge

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/idle"
)

// This file finds out when directories exceed a limit, and counts their files as seldom as it can.

const (
	// diskCheckInterval is how often the kernel is asked how full the disk of a task with a limit is. That is one call, and reads no file.
	diskCheckInterval = time.Second
	// diskRecountInterval is how long the files are not counted again if the disk as a whole has hardly changed.
	diskRecountInterval = time.Minute
	// diskCountShare: counting takes no more than this part of the time.
	diskCountShare = 20
)

// taskDiskUsage is what a task has on disk, as far as that is known.
type taskDiskUsage struct {
	limit   int64
	counted int64         // bytes, when its files were counted last
	at      time.Time     // when that was
	took    time.Duration // how long it took
	last    int64         // what was in use of the whole disk a moment ago
	grown   int64         // by how much that has grown since the count; what others removed is not subtracted
	changed bool
}

// due reports whether to count the files, now that so much of the whole disk is in use. They can exceed the limit only if that has grown by what was
// left.
func (d *taskDiskUsage) due(used int64, now time.Time) bool {
	d.grown += max(0, used-d.last)
	d.changed = d.changed || used != d.last
	d.last = used
	ago := now.Sub(d.at)
	return d.at.IsZero() || ago >= diskCountShare*d.took && (d.grown > (d.limit-d.counted)/2 || d.changed && ago >= diskRecountInterval)
}

func (d *taskDiskUsage) count(used int64, began, now time.Time) {
	d.counted, d.at, d.took = used, now, now.Sub(began)
	d.grown, d.changed = 0, false
}

// AwaitDiskLimit returns what some directories take up as soon as that exceeds a limit, or 0 when ctx ends.
func AwaitDiskLimit(ctx context.Context, dirs []string, limit int64) int64 {
	use := taskDiskUsage{limit: limit}
	for {
		if !chans.Wait(ctx, idle.Next(diskCheckInterval)) {
			return 0
		}
		began := time.Now()
		if !use.due(diskInUse(dirs), began) {
			continue
		}
		var sum int64
		for _, dir := range dirs {
			sum += volumes.DiskUsage(dir)
		}
		use.count(sum, began, time.Now())
		if sum > limit {
			return sum
		}
	}
}

// diskInUse returns how much is in use of the disks that some directories are on.
func diskInUse(dirs []string) (sum int64) {
	for _, dir := range dirs {
		var st unix.Statfs_t
		if err := unix.Statfs(dir, &st); err == nil {
			sum += int64(st.Blocks-st.Bfree) * st.Bsize
		}
	}
	return sum
}
