package shortage

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// A job tries again with a new task, and a cron job with a new job. Each would otherwise get a large part of the room
// that the last one has left.

// IsSameJob reports whether two tasks belong to the same job or cron job. Either may be nil.
func IsSameJob(a, b *host.Task) bool {
	if a == nil || b == nil {
		return false
	}
	if a.Origin.CronJob != "" {
		return a.Origin.CronJob == b.Origin.CronJob
	}
	return a.Origin.Workload.Kind == v1.JobKind.Name && a.Origin.Workload == b.Origin.Workload
}

// Inherit returns Task.Last for a new task, given the open evictions of the other tasks of its job.
func Inherit(earlier []Eviction) (last *Eviction) {
	for _, e := range earlier {
		if isStorage(e.Resource) && (last == nil || e.Tries > last.Tries) {
			e.Hold = 0 // the job has decided how long to wait
			last = &e
		}
	}
	return last
}
