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
