package containerd

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/machine/idle"
)

const (
	// diskCheckInterval is how often the kernel is asked how full the disk of a task with a limit is. That is one call, and reads no file.
	diskCheckInterval = time.Second
	// diskRecountInterval is how long the files are not counted again if the disk as a whole has hardly changed.
	diskRecountInterval = time.Minute
	// diskCountShare: counting takes no more than this part of the time.
	diskCountShare = 20
	// maxDiskGrace limits the grace period of a task that fills the disk.
	maxDiskGrace = 2 * time.Second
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

// enforceDiskLimit watches what a task has on disk until ctx ends, and sends once if that exceeds the limit.
func (e *env) enforceDiskLimit(ctx context.Context, task, snapshot string, limit int64, exceeded chan<- struct{}) {
	dirs, err := e.roots.UpperDirs(ctx, snapshot)
	if err != nil {
		e.log.Error(err, "the disk limit of a task has no effect", "task", task)
		return
	}
	if sum := awaitDiskUsage(ctx, append(dirs, e.paths.TaskLogs(task)), limit); sum > 0 {
		e.log.Info("a task exceeds its disk limit", "task", task, "bytes", sum, "limit", limit)
		exceeded <- struct{}{}
	}
}

// awaitDiskUsage returns what some directories take up as soon as that exceeds a limit, or 0 when ctx ends.
func awaitDiskUsage(ctx context.Context, dirs []string, limit int64) int64 {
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

func (w *worker) stopOverDiskLimit() {
	limit := v1.Size(meta.Bytes(w.rec.diskLimit))
	w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonDiskLimit,
		Message: fmt.Sprintf("its own files and logs take up more than its limit of %s; it is stopped, and they are removed", limit)})
	w.rec.grace = min(w.rec.grace, maxDiskGrace)
	w.stopFailed(host.ReasonDiskLimit, "stopped for having more on disk than its limit of "+limit)
}
