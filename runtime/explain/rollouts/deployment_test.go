package rollouts

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestIgnoredCrashesAreNoProof(t *testing.T) {
	now := time.Now()
	set, svc, task := meta.New[v1.Set]("site"), meta.New[v1.Service]("web"), meta.New[v1.Task]("web.1")
	set.Status.Conditions = meta.Conditions{{Type: v1.ConditionApplied, Status: meta.True}, {Type: v1.ConditionHealthy, Status: meta.True}}
	svc.Metadata.Labels = map[string]string{v1.SetLabel: "site"}
	svc.Spec.Update = &v1.Update{FailureAction: v1.Continue}
	task.Spec.Service = "web"
	for _, c := range []struct {
		name, template   string
		restarts, exited int
		uptime           time.Duration
		proven           bool
	}{
		{"a crash loop", "", FatalCrashes, 1, time.Minute, false},
		{"one crash", "", 1, 1, time.Minute, true},
		{"crashes long ago", "", FatalCrashes, 1, time.Hour, true},
		{"rounds that succeed", "", FatalCrashes, 0, time.Minute, true},
		{"an earlier revision", "old", FatalCrashes, 1, time.Minute, true},
	} {
		task.Spec.TemplateHash = c.template
		task.Status = v1.TaskStatus{Ready: true, Restarts: c.restarts, ExitCode: &c.exited, StartedAt: now.Add(-c.uptime)}
		in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{set, svc, task}, 0), Now: now}
		d := Deployment{Source: set.Key(), Proven: true}
		if runs, err := d.probation(in); runs != "" || (err == nil) != c.proven {
			t.Errorf("%s: probation = %q, %v; want proven: %t", c.name, runs, err, c.proven)
		}
	}
}
