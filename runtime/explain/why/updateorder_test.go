package why

import (
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func TestOverlapHint(t *testing.T) {
	restart := func(s *v1.Service) { s.Metadata.Annotate(v1.AnnotationRestartedAt, "noon") }
	for _, c := range []struct {
		mode   string
		change func(*v1.Service)
		want   bool
	}{
		{v1.ComposeStandalone, restart, true},
		{v1.ComposeStandalone, func(s *v1.Service) { s.Spec.Args = []string{"next"} }, false},
		{v1.ComposeSwarm, restart, false},
	} {
		r, mode, want := newRig(t), c.mode, c.want
		expect := func(state string, hint bool) {
			t.Helper()
			got := r.ask("Service", "web")
			if !strings.Contains(got, state) || strings.Contains(got, "stop-first") != hint {
				t.Errorf("%s: want %q, and the hint: %t, in:\n%s", mode, state, hint, got)
			}
		}
		r.as("user root", r.web(func(s *v1.Service) { s.Metadata.Annotate(v1.AnnotationCompose, mode) }))
		r.run("web-1-1")
		r.as("user root", r.web(c.change))
		expect("is waiting for web-1-2", false)

		r.status("web-1-2", func(s *v1.TaskStatus) { s.Phase, s.Reason, s.StartedAt = v1.TaskRunning, v1.ReasonNotReady, r.now })
		expect("is waiting for web-1-2", want)

		r.status("web-1-2", func(s *v1.TaskStatus) { s.Failures, s.Restarts = 5, 5 })
		expect("the update does not go on", want)
	}
}

func TestOtherFilesAreNoOverlap(t *testing.T) {
	svc := &v1.Service{}
	svc.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
	task := func(name string, uid, version int64) *v1.Task {
		x := &v1.Task{Spec: v1.TaskSpec{Slot: 1, Sources: []v1.Source{{Kind: "Config", Name: "nginx", Version: version}}}}
		x.Metadata.Name, x.Metadata.UID, x.Status.Phase, x.Status.StartedAt = name, uid, v1.TaskRunning, time.Unix(1, 0)
		return x
	}
	for versions, want := range map[[2]int64]bool{{1, 1}: true, {1, 2}: false, {0, 0}: false} {
		old, next := task("web-1-1", 1, versions[0]), task("web-1-2", 2, versions[1])
		if got := health.OverlapHint(svc, next, []*v1.Task{old, next}); (got != "") != want {
			t.Errorf("versions %v: %q", versions, got)
		}
	}
}

func TestServiceThatStopsFirstIsLikeCompose(t *testing.T) {
	for name, x := range map[string]struct {
		template v1.TaskTemplate
		overlaps bool
	}{
		"plain":           {v1.TaskTemplate{}, true},
		"writable upload": {v1.TaskTemplate{Mounts: []v1.Mount{{Writable: true}}}, false},
		"controller":      {v1.TaskTemplate{APISocket: true}, false},
	} {
		svc := &v1.Service{Spec: v1.ServiceSpec{TaskTemplate: x.template}}
		svc.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
		if got := health.OverlapsUnlikeCompose(svc); got != x.overlaps {
			t.Errorf("%s: it overlaps: %t", name, got)
		}
	}
}
