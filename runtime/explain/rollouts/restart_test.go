package rollouts

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store/memstore"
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

// The rejected revision may itself be a restart, whose time the tasks of the running one never get.
func TestRestartAfterTheRollbackOfARestart(t *testing.T) {
	web, task := runningService()
	web.Status.Image.Template = v1.TemplateHash(web)
	RestartSpec(web, noon)
	web.Status.Rollout = &v1.Rollout{Phase: v1.RolledBack, Template: v1.TemplateHash(web), Revision: 2, To: 1}
	web.Status.Count = 2
	restarted := meta.CloneOf(web)
	Restart(restarted, noon)
	j := NewJudge([]meta.Key{web.Key()}, func() time.Time { return noon.Add(time.Hour) }, nil)
	j.ExpectRestart(web, restarted)
	task.Metadata.Name, task.Spec.TemplateHash = "web-1-3", web.Status.Image.Template
	j.TakeAll([]meta.Object{restarted, task})
	if reason, isPending := j.Pending(web.Key()); isPending {
		t.Errorf("the successor runs, but %s", reason)
	}
}

// A plan can restart a service, as for another HEALTHCHECK. The rollback before it is then not its failure.
func TestRollbackBeforeAnAppliedRestartIsNoFailure(t *testing.T) {
	web, task := runningService()
	web.Status.Rollout = &v1.Rollout{Phase: v1.RolledBack, Template: v1.TemplateHash(web), Revision: 2, To: 1}
	applied := meta.CloneOf(web)
	RestartSpec(applied, noon)
	plan := manifest.Plan{Steps: []manifest.Step{{Key: web.Key(), Action: manifest.Configured, From: web, To: applied}}}
	j := NewJudge(nil, func() time.Time { return noon.Add(time.Hour) }, nil)
	if err := j.ExpectPlan(t.Context(), memstore.New(), plan); err != nil {
		t.Fatal(err)
	}
	j.TakeAll([]meta.Object{applied, task})
	if v := j.Verdict(); v.IsDone || len(v.Failures) > 0 {
		t.Errorf("verdict = %+v before the leader has seen the restart", v)
	}
}
