package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// A Compose task that never passes its check fails when its retries are used up, and not before.
func TestComposeHealthcheckDecides(t *testing.T) {
	for name, c := range map[string]struct {
		mode         string
		retries      int
		waits, fails time.Duration
	}{
		"three retries": {v1.ComposeStandalone, 3, 10 * time.Second, 30 * time.Second},
		"forty retries": {v1.ComposeSwarm, 40, 195 * time.Second, 220 * time.Second},
		"a manifest":    {"", 3, 9 * time.Minute, 11 * time.Minute},
	} {
		w := tagCluster(1)
		for _, n := range w.nodes {
			n.machine.Behavior = func(x host.Task) fake.Behavior { return fake.Behavior{Unready: x.Template.Image == "hello:2"} }
		}
		apply := func(image string) {
			put(t, w, Service("web", image, 1, func(s *v1.Service) {
				s.Spec.Update = &v1.Update{FailureAction: v1.Rollback, Order: v1.StopFirst}
				s.Spec.Readiness = &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"true"}}, Retries: c.retries,
					Interval: new(meta.Duration(5 * time.Second))}
				s.Metadata.Annotate(v1.AnnotationCompose, c.mode)
			}))
		}
		apply("hello:1")
		run(t, w, time.Minute)
		apply("hello:2")
		run(t, w, c.waits)
		if phase := w.check.services["web"].Status.Rollout.Phase; phase != v1.RolloutProgressing {
			t.Errorf("%s: after %s the update is %s, want it to go on", name, c.waits, phase)
		}
		run(t, w, c.fails-c.waits)
		if st := w.check.services["web"].Status; st.Rollout.Phase != v1.RolledBack || st.Ready != 1 {
			t.Errorf("%s: after %s the update is %s with %d ready tasks, want it rolled back", name, c.fails, st.Rollout.Phase, st.Ready)
		}
	}
}
