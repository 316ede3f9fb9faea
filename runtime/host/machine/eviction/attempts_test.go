package eviction

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/shortage"
)

func TestNextTaskOfAJobIsATry(t *testing.T) {
	for name, c := range map[string]struct {
		job, cronJob  string
		resource      v1.SharedResource
		isOver, isTry bool
	}{
		"a retry":             {job: "export-1", resource: v1.SharedDisk, isTry: true},
		"the next run":        {job: "export-2", cronJob: "export", resource: v1.SharedInodes, isTry: true},
		"another job":         {job: "cleanup", resource: v1.SharedDisk},
		"there is room again": {job: "export-1", resource: v1.SharedDisk, isOver: true},
		"after a leak":        {job: "export-1", resource: v1.SharedMemory},
	} {
		var all lifecycle.TaskList
		add := func(task string, uid int64, job, cronJob string) host.State {
			want, state := &host.Task{}, host.State{Name: task, UID: uid, Attempt: 1}
			want.Origin.Workload.Kind, want.Origin.Workload.Name, want.Origin.CronJob = v1.JobKind.Name, job, cronJob
			all.Tasks = append(all.Tasks, lifecycle.ListedTask{Name: task, Want: want, State: state})
			return state
		}
		s := New(t.Context(), Config{})
		s.Adopt(add("first", 1, "export-1", "export"), &shortage.Eviction{Resource: c.resource})
		s.containers["first"].eviction.isOver = c.isOver
		next := &container{last: add("next", 2, c.job, c.cronJob)}
		s.inheritEviction(next, all)
		if isTry := next.openEviction(next.last) != nil; isTry != c.isTry || next.currentEviction(next.last) != nil {
			t.Errorf("%s: eviction = %+v, want a try: %t", name, next.eviction, c.isTry)
		}
	}
}
