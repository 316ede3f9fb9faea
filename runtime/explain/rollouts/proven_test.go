package rollouts

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

func TestCrashesDisproveUpdateThatContinues(t *testing.T) {
	svc, task := meta.New[v1.Service]("web"), meta.New[v1.Task]("web.1")
	svc.Spec.Update = &v1.Update{FailureAction: v1.Continue}
	svc.Status.Rollout = &v1.Rollout{Revision: 2, Phase: v1.RolloutComplete}
	task.Spec.Service = "web"
	j := NewJudge([]meta.Key{svc.Key()}, time.Now, nil)
	j.RequireProof()
	for restarts, want := range []bool{false, false, false, true} {
		task.Status = v1.TaskStatus{Ready: true, Restarts: restarts}
		j.snapshot = control.NewSnapshot(v1.Kinds, []meta.Object{svc, task}, 0)
		if err := j.disproved(svc); (err != nil) != want {
			t.Errorf("after %d restarts: error = %v, want one: %t", restarts, err, want)
		}
	}
}
