package logstore

import (
	"fmt"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestLogQuery(t *testing.T) {
	const mi = 1 << 20
	job := meta.Key{Kind: "Job", Name: "dump"}
	for name, c := range map[string]struct {
		logging           v1.Logging
		disk              meta.Bytes
		origin            host.LogOrigin
		size, keep, burst int
	}{
		"default":            {size: 10 * mi, keep: 3, burst: 30 * mi},
		"a large disk limit": {disk: 1 << 40, size: 10 * mi, keep: 3, burst: 30 * mi},
		"a small disk limit": {disk: 12 * mi, size: mi, keep: 3, burst: 30 * mi},
		"a single file":      {logging: v1.Logging{MaxSize: 3 * mi, MaxFiles: 1}, size: mi, keep: 3, burst: 30 * mi},
		"a large log":        {logging: v1.Logging{MaxSize: 20 * mi, MaxFiles: 5}, size: 20 * mi, keep: 5, burst: 100 * mi},
		"a job":              {origin: host.LogOrigin{Workload: job}, size: 10 * mi, keep: 3, burst: 1024 * mi},
		"a run of a CronJob": {origin: host.LogOrigin{Workload: job, CronJob: "c"}, size: 10 * mi, keep: 3, burst: 30 * mi},
	} {
		task := host.Task{Origin: c.origin}
		task.Template.Logging, task.Template.Resources.Limits.Disk = c.logging, c.disk
		q := ShimQuery(&task, "")
		if got, want := q.Get("max")+" "+q.Get("keep")+" "+q.Get("burst"), fmt.Sprint(c.size, c.keep, c.burst); got != want {
			t.Errorf("%s: size, files and burst = %s, want %s", name, got, want)
		}
	}
}
