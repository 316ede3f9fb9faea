package why

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestUpgradeHealth(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Unix(1800000000, 0)
	for _, c := range []struct {
		phase           v1.UpgradePhase
		wait            v1.UpgradeWaitReason
		waited          time.Duration
		failed, retried bool
		health, change  health.Health
	}{
		{phase: "Upgrading", wait: "Download", waited: time.Hour, health: health.Progressing, change: health.Progressing},
		{phase: "Upgrading", wait: "Download", waited: day, health: health.Degraded, change: health.Progressing},
		{phase: "Upgrading", wait: "Refused", health: health.Degraded, change: health.Degraded},
		{phase: "Upgrading", wait: "Window", waited: day, health: health.Healthy, change: health.Progressing},
		{phase: "Upgrading", wait: "Paused", waited: day, health: health.Paused, change: health.Failing},
		{phase: "Upgrading", wait: "Restart", waited: time.Hour, health: health.Progressing, change: health.Progressing},
		{phase: "Upgrading", wait: "Unhealthy", waited: time.Hour, health: health.Degraded, change: health.Progressing},
		{phase: "Upgrading", wait: "Managers", waited: -day, health: health.Degraded, change: health.Progressing},
		{phase: "Unconfirmed", wait: "Confirmation", waited: day, health: health.Healthy, change: health.Healthy},
		{phase: "Unconfirmed", wait: "Paused", health: health.Paused, change: health.Healthy},
		{phase: "Unconfirmed", wait: "NodeSilent", health: health.Degraded, change: health.Degraded},
		{phase: "Confirmed", wait: "NodeAway", waited: day, health: health.Healthy, change: health.Healthy},
		{phase: "Confirmed", wait: "Restart", health: health.Progressing, change: health.Progressing},
		{phase: "Confirmed", failed: true, health: health.Failing, change: health.Failing},
		{phase: "RollingBack", wait: "Restart", failed: true, health: health.Failing, change: health.Progressing},
		{phase: "RolledBack", failed: true, health: health.Failing, change: health.Failing},
		{phase: "RolledBack", failed: true, retried: true, health: health.Progressing, change: health.Progressing},
		{phase: "RolledBack", health: health.Paused, change: health.Failing},
	} {
		u := meta.New[v1.Upgrade](v1.UpgradeName)
		u.Spec.Probation = meta.Duration(time.Hour)
		u.Status = v1.UpgradeStatus{Attempt: "a", Version: "0.3", Phase: c.phase}
		u.Status.Waiting = v1.UpgradeWait{Reason: c.wait, Message: "it waits", Since: now.Add(-c.waited)}
		if c.failed {
			u.Status.Failure = v1.UpgradeFailure{Node: "n1", Message: "it has crashed"}
		}
		if c.retried {
			u.Metadata.Annotate(v1.AnnotationUpgradeRetry, "a")
		}
		in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{u}, 1), Now: now}
		a := health.Assess(in, u)
		if change := health.AssessChange(in, u).Health; a.Health != c.health || change != c.change {
			t.Errorf("%+v: health = %s, change = %s", c, a.Health, change)
		}
		if a.Failed() != (c.health >= health.Degraded) {
			t.Errorf("%+v: posted = %t", c, a.Failed())
		}
		if answer, _ := Explain(in, u.Key()); !strings.Contains(answer.Cause, a.Message) {
			t.Errorf("%+v: cause = %q, want %q in it", c, answer.Cause, a.Message)
		}
	}
}

func TestRestartForAnUpgradeRaisesNoAlarm(t *testing.T) {
	n := meta.New[v1.Node]("n1")
	n.Status.State = v1.NodeSuspect
	n.Status.UpgradeOrder = v1.UpgradeOrder{Attempt: "a", Step: v1.UpgradeTry}
	in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{n}, 1), Now: time.Now()}
	if got := health.Judge(in, n); got != health.Progressing {
		t.Errorf("health = %s, want Progressing", got)
	}
}

func TestAnswerAfterARollback(t *testing.T) {
	u := meta.New[v1.Upgrade](v1.UpgradeName)
	u.Status = v1.UpgradeStatus{Attempt: "a", Version: "0.3", Phase: v1.UpgradeRolledBack}
	e := meta.New[v1.Event]("e")
	e.Spec.About, e.Spec.Reason = u.Key(), "RolledBack"
	e.Status.Count, e.Status.Message = 2, "nodes have gone back from 0.3"
	answer, _ := Explain(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{u, e}, 1)}, u.Key())
	for _, want := range []string{"has ended: 0.3 was rolled back on request", "the last of 2: RolledBack"} {
		if got := strings.Join(answer.Lines(), "\n"); !strings.Contains(got, want) {
			t.Errorf("answer = %q, want %q in it", got, want)
		}
	}
}
