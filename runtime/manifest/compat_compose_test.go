package manifest

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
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
