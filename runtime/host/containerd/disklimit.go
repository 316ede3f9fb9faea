package containerd

import (
	"context"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/internal/disklimit"
)

// maxDiskGrace limits the grace period of a task that fills the disk.
const maxDiskGrace = 2 * time.Second

// enforceDiskLimit watches what a task has on disk until ctx ends, and sends once if that exceeds the limit.
func (e *env) enforceDiskLimit(ctx context.Context, task, snapshot string, limit int64, exceeded chan<- struct{}) {
	dirs, err := e.roots.UpperDirs(ctx, snapshot)
	if err != nil {
		e.log.Error(err, "the disk limit of a task has no effect", "task", task)
		return
	}
	if sum := disklimit.Await(ctx, append(dirs, e.paths.TaskLogs(task)), limit); sum > 0 {
		e.log.Info("a task exceeds its disk limit", "task", task, "bytes", sum, "limit", limit)
		exceeded <- struct{}{}
	}
}

func (w *worker) stopOverDiskLimit() {
	limit := v1.Size(meta.Bytes(w.rec.diskLimit))
	w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonDiskLimit,
		Message: fmt.Sprintf("its own files and logs take up more than its limit of %s; it is stopped, and they are removed", limit)})
	w.rec.grace = min(w.rec.grace, maxDiskGrace)
	w.stopFailed(host.ReasonDiskLimit, "stopped for having more on disk than its limit of "+limit)
}

// evict ends a task for good, so that a new one replaces it. A restart would lack what its init containers have put into the emptyDirs.
func (w *worker) evict(reason string) {
	w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonDiskLimit, Message: reason + "; it is stopped and replaced"})
	if w.rec.grace = min(w.rec.grace, maxDiskGrace); !w.stop() {
		return
	}
	w.rec.result, w.rec.reason, w.rec.message, w.rec.exited = host.Rejected, host.ReasonDiskLimit, reason, time.Now()
	w.leftovers = true
	w.publish(w.rec.state(w.name, host.Rejected))
}
