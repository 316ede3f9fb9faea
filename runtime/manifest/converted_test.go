package manifest

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store/memstore"
)

func TestSharedAnonymousVolumeStaysShared(t *testing.T) {
	st := admitted()
	volume := func(name string, access v1.VolumeAccess) *v1.Volume {
		v := meta.New[v1.Volume](name)
		v.Spec.Access = access
		return v
	}
	apply(t, st, Options{}, volume("shared", v1.ManyWriters), volume("named", v1.ManyWriters), volume("own", ""))
	web := service("web", func(s *v1.Service) { s.Metadata.Annotate(v1.AnnotationAnonymousVolumes, "shared own new") })
	shared := volume("shared", "")
	got := apply(t, st, Options{}, shared, volume("named", ""), volume("own", ""), volume("new", ""), web)
	if want := "=shared ~named =own +new +web"; got != want || shared.Spec.Access != "" {
		t.Errorf("got %s, want %s; the argument has access %q", got, want, shared.Spec.Access)
	}
}

func TestOnlyAChangedHealthcheckRestarts(t *testing.T) {
	const check = `{"image":true}`
	st := admitted()
	var last string
	for _, step := range []struct {
		value    string
		restarts bool
	}{{"", false}, {check, false}, {check, false}, {"none", true}, {check, true}, {"", false}} {
		web := service("web", func(s *v1.Service) { s.Metadata.Annotate(v1.AnnotationHealthcheck, step.value) })
		plan, err := Apply(t.Context(), st, []meta.Object{web}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		from, existed := plan.Steps[0].From.(*v1.Service)
		if got := existed && ReplacesTasks(from, plan.Steps[0].To.(*v1.Service)); got != step.restarts {
			t.Errorf("from %q to %q: restarts = %t, want %t", last, step.value, got, step.restarts)
		}
		last = step.value
	}
}

func TestServiceWithDataKeepsItsHostname(t *testing.T) {
	const ofNode = "{{.Node.Hostname}}"
	for name, c := range map[string]struct {
		annotation, stored, written, want string
		hasNoData                         bool
	}{
		"Compose":           {annotation: v1.AnnotationCompose, written: ofNode},
		"Kubernetes":        {annotation: v1.AnnotationKubernetes, written: ofNode},
		"Warren's manifest": {written: ofNode, want: ofNode},
		"without data":      {annotation: v1.AnnotationCompose, written: ofNode, want: ofNode, hasNoData: true},
		"a name of its own": {annotation: v1.AnnotationCompose, written: "mq", want: "mq"},
		"named after node":  {annotation: v1.AnnotationCompose, stored: ofNode, written: ofNode, want: ofNode},
	} {
		broker := func(image, hostname string) *v1.Service {
			s := meta.New[v1.Service]("mq")
			s.Spec.Image, s.Spec.HostNetwork, s.Spec.Hostname = image, true, hostname
			if !c.hasNoData {
				s.Spec.Mounts = []v1.Mount{{Volume: "data", Path: "/data"}}
			}
			return s
		}
		next := broker("mq:2", c.written)
		if c.annotation != "" {
			next.Metadata.Annotate(c.annotation, "some")
		}
		plan, err := Compare(t.Context(), memstore.New(broker("mq:1", c.stored)), []meta.Object{next}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := plan.Steps[0].To.(*v1.Service).Spec.Hostname; got != c.want {
			t.Errorf("%s: hostname %q, want %q", name, got, c.want)
		}
	}
}
