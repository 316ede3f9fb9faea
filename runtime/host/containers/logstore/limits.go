package logstore

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/tasklog"
	"warren.io/warren/runtime/internal/delay"
)

const (
	defaultLogRate = 256 << 10 // bytes per second
	minLogBurst    = tasklog.DefaultMax * tasklog.DefaultKeep
	// jobLogBurst is larger, since somebody may follow a job for its output.
	jobLogBurst = 1 << 30

	reasonOutputDropped = "OutputDropped"
	// Each event is a write to the store, so the pause between two grows tenfold.
	minDropPause, maxDropPause = 10 * time.Second, 24 * time.Hour
)

// logLimits returns the size of a log file and how many there are. Those of a task with a disk limit take up at most a
// quarter of it, since they stay when the task restarts.
func logLimits(t *v1.TaskTemplate) (size int64, keep int) {
	files := cmp.Or(t.Logging.MaxFiles, tasklog.DefaultKeep)
	total := cmp.Or(int64(t.Logging.MaxSize), tasklog.DefaultMax) * int64(files)
	if disk := int64(t.Resources.Limits.Disk); disk > 0 {
		total = min(total, disk/4)
	}
	keep = max(files, tasklog.DefaultKeep) // the rotation of a single file would delete the latest lines
	return total / int64(keep), keep
}

// ShimQuery returns the limits of a log as the shim takes them.
func ShimQuery(t *host.Task, meterDir string) url.Values {
	size, keep := logLimits(&t.Template)
	burst := max(size*int64(keep), minLogBurst)
	if t.Origin.Workload.Kind == v1.JobKind.Name && t.Origin.CronJob == "" {
		burst = max(burst, jobLogBurst)
	}
	rate := cmp.Or(int64(t.Template.Logging.MaxRate), defaultLogRate)
	return url.Values{
		"max": {strconv.FormatInt(size, 10)}, "keep": {strconv.Itoa(keep)},
		"rate": {strconv.FormatInt(rate, 10)}, "burst": {strconv.FormatInt(burst, 10)}, "meter": {meterDir},
		"discard": {strconv.FormatBool(t.Template.Logging.Disabled)},
	}
}

// ReportDrops tells people what the log of a running container drops, until ctx ends.
func ReportDrops(ctx context.Context, task, meterDir string, emit func(host.Event), log logr.Logger) {
	pause := minDropPause
	err := tasklog.WatchDrops(ctx, meterDir, func(c tasklog.Counts) {
		emit(host.Event{Task: task, Warning: true, Reason: reasonOutputDropped, Message: fmt.Sprintf(
			"at least %d lines of its output were dropped for exceeding %s per second; to keep all, raise logging.maxRate: warrenctl help inside",
			c.Dropped, meta.Bytes(c.Rate))})
		delay.Sleep(ctx, pause)
		pause = min(10*pause, maxDropPause)
	})
	if err != nil && ctx.Err() == nil {
		log.Error(err, "cannot report the lines that a log drops", "task", task)
	}
}
