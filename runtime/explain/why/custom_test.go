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

func TestDeclaredKinds(t *testing.T) {
	now := time.Unix(1800000000, 0)
	ready := func(status meta.ConditionStatus, age time.Duration) meta.Condition {
		return meta.Condition{Type: "Ready", Status: status, Message: "signal\ntry:\x1bthis", TransitionTime: now.Add(-age)}
	}
	for name, c := range map[string]struct {
		condition      meta.Condition
		observed       int64
		deleted        time.Time
		health, change health.Health
		says           string
	}{
		"other condition": {condition: meta.Condition{Type: "Recording", Status: meta.False, Message: "a\nb"}, change: health.Progressing,
			says: "its health is not assessed\n  its condition Recording is False: a b\n"},
		"ready":        {condition: ready(meta.True, time.Hour), says: "is ready"},
		"just offline": {condition: ready(meta.False, time.Second), health: health.Progressing, change: health.Progressing},
		"offline": {condition: ready(meta.False, time.Hour), observed: 2, health: health.Failing, change: health.Progressing,
			says: "camera/front is not ready (for 60m): signal try: this\n"},
		"at work": {condition: ready(meta.Unknown, time.Minute), health: health.Progressing, change: health.Progressing},
		"unknown": {condition: ready(meta.Unknown, time.Hour), health: health.Degraded, change: health.Progressing},
		"ready before a change": {condition: ready(meta.True, time.Hour), observed: 1, health: health.Progressing, change: health.Progressing,
			says: "has not processed the latest change"},
		"offline before a change": {condition: ready(meta.False, time.Hour), observed: 1, health: health.Failing, change: health.Progressing,
			says: "has not processed the latest change"},
		"deleting": {deleted: now, health: health.Progressing, change: health.Progressing, says: "waits for the controller cameras"},
		"stuck":    {deleted: now.Add(-time.Hour), health: health.Degraded, change: health.Progressing, says: "delete camera/front --remove-finalizers"},
	} {
		t.Run(name, func(t *testing.T) {
			r := meta.New[v1.CustomResource](meta.CustomKey("Camera", "front").Name)
			r.Metadata.Generation, r.Metadata.Labels = 2, map[string]string{v1.SetLabel: "shop"}
			r.Metadata.Created = now.Add(-time.Minute)
			r.Metadata.Deleted, r.Metadata.Finalizers = c.deleted, []string{"cameras"}
			r.Status.Conditions, r.Status.ObservedGeneration = meta.Conditions{c.condition}, c.observed
			in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{r}, 1), Now: now}

			if a := health.Assess(in, r); a.Health != c.health || a.Failed() != (c.health >= health.Degraded) {
				t.Errorf("Assess = %+v, want %s", a, c.health)
			}
			if got := health.AssessChange(in, r).Health; got != c.change {
				t.Errorf("AssessChange = %s, want %s", got, c.change)
			}
			answer, _ := Explain(in, r.Key())
			if got := strings.Join(answer.Lines(), "\n"); !strings.Contains(got, c.says) {
				t.Errorf("Explain = %q, want %q in it", got, c.says)
			}
			if a := health.AssessMembers(in, "shop"); (a.Health != health.Healthy) != (name == "stuck") {
				t.Errorf("the members of its set are %+v, want only a missing controller to count", a)
			}
			if _, found := health.ObstacleToRestart(in); found {
				t.Error("it holds an upgrade")
			}
		})
	}
}

func TestRecreatedObjectWithoutController(t *testing.T) {
	now := time.Unix(1800000000, 0)
	d, r := meta.New[v1.CustomResourceDefinition]("camera"), meta.New[v1.CustomResource]("Camera.front")
	d.Spec.Columns, r.Metadata.Created = []v1.CustomColumn{{Field: "status.conditions.Ready"}}, now
	all := []meta.Object{d, r}
	for reason, age := range map[string]time.Duration{"Changed": time.Minute, "Deleted": 0, "Created": 0} {
		e := meta.New[v1.Event](v1.EventName(r.Key(), reason))
		e.Spec = v1.EventSpec{About: r.Key(), Reason: reason, Source: Source}
		e.Status.Last, e.Status.Message = now.Add(-age), "by anna"
		all = append(all, e)
	}
	answer, _ := Explain(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, all, 1), Now: now}, r.Key())
	got := strings.Join(answer.Lines(), "\n")
	for text, want := range map[string]bool{"no controller has reported": true, "Created": true, "Changed": false, "Deleted": false} {
		if strings.Contains(got, text) != want {
			t.Errorf("want %q: %v, in:\n%s", text, want, got)
		}
	}
}
