package rollouts

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// A restart changes no generation, so the earlier status looks current until the leader has seen it.
func TestStatusFromBeforeARestartIsNoSuccess(t *testing.T) {
	web, task := runningService()
	web.Status.Image.Template = v1.TemplateHash(web, "the digest of a Config")
	task.Spec.TemplateHash = web.Status.Image.Template
	isDone := func() bool {
		j := NewJudge([]meta.Key{web.Key()}, func() time.Time { return noon.Add(time.Hour) }, nil)
		j.TakeAll([]meta.Object{web, task})
		return j.Verdict().IsDone
	}
	if !isDone() {
		t.Fatal("the service is not up to date before the restart")
	}
	RestartSpec(web, noon)
	if isDone() {
		t.Error("the restart is done, although the old task runs")
	}
}
