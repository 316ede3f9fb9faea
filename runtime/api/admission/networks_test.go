package admission

import (
	"errors"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestNewRangesInterruptNoJob(t *testing.T) {
	const other = "10.80.0.0/16"
	for name, c := range map[string]struct {
		network, job, awaitedBy string
		phase                   v1.TaskPhase
		want                    error
	}{
		"a running job":    {network: other, job: "a", phase: v1.TaskRunning, want: ErrJobRuns},
		"a migration":      {network: other, awaitedBy: "web", phase: v1.TaskRunning, want: ErrJobRuns},
		"a finished job":   {network: other, job: "a", phase: v1.TaskComplete},
		"a service":        {network: other, phase: v1.TaskRunning},
		"the same ranges":  {network: v1.DefaultTaskNetwork, job: "a", phase: v1.TaskRunning},
		"no ranges at all": {job: "a", phase: v1.TaskRunning},
	} {
		task, cluster := meta.New[v1.Task]("a.1"), meta.New[v1.Cluster](v1.ClusterName)
		task.Spec.Job, task.Status.Phase = c.job, c.phase
		task.Metadata.Annotate(v1.AnnotationAwaitedBy, c.awaitedBy)
		s := guarded(memstore.New(task, meta.CloneOf(cluster)))
		cluster.Spec.TaskNetwork = c.network
		_, err := s.Commit(t.Context(), store.Op{Verb: store.Put, Key: cluster.Key(), Object: cluster, Guard: store.Any})
		if !errors.Is(err, c.want) {
			t.Errorf("%s: error = %v, want %v", name, err, c.want)
		}
	}
}
