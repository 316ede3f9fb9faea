package reconciler

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestFirstHostnameOutlastsItsTask(t *testing.T) {
	svc := meta.New[v1.Service]("mq")
	svc.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
	svc.Spec.Image, svc.Spec.HostNetwork = "a:1", true
	svc.SetDefaults()
	w := world{svc: svc, nodes: []*v1.Node{ready("n1")}, now: time.Unix(1e9, 0)}
	for _, c := range []struct {
		replicas       int
		hostname, want string
	}{
		{1, "", ""},
		{0, "", ""},
		{1, "", "mq-1-1"},
		{1, "{{.Node.Hostname}}", "{{.Node.Hostname}}"},
		{1, "", "mq-1-1"}, // a rollback
	} {
		svc.Spec.Replicas, svc.Spec.Hostname = &c.replicas, c.hostname
		for range 3 {
			w.observe().recordHostnames(svc)
			w = step(w, "sha256:a")
		}
		if len(w.all) != c.replicas {
			t.Fatalf("%+v: the tasks are %s", c, namesOf(w.all))
		}
		if c.replicas > 0 && w.all[0].Spec.Hostname != c.want {
			t.Errorf("%+v: the host name is %q", c, w.all[0].Spec.Hostname)
		}
	}
}

func TestRestartKeepsFirstHostname(t *testing.T) {
	for _, c := range []struct{ mode, hostname, want string }{
		{v1.ComposeStandalone, "", "mq-1-1"},
		{v1.ComposeStandalone, "own", "own"},
		{"", "", ""},
	} {
		svc := meta.New[v1.Service]("mq")
		svc.Metadata.Annotate(v1.AnnotationCompose, c.mode)
		svc.Spec.Image, svc.Spec.HostNetwork, svc.Spec.Hostname = "a:1", true, c.hostname
		svc.SetDefaults()
		w := world{svc: svc, nodes: []*v1.Node{ready("n1")}, now: time.Unix(1e9, 0)}
		for _, restart := range []string{"", "first", "second"} {
			svc.Metadata.Annotate(v1.AnnotationRestartedAt, restart)
			for range 3 {
				w = step(w, "sha256:a")
			}
		}
		if namesOf(w.all) != "mq-1-3" || w.all[0].Spec.Hostname != c.want {
			t.Errorf("%+v: %s has the host name %q", c, namesOf(w.all), w.all[0].Spec.Hostname)
		}
	}
}
