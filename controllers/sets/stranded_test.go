package sets

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

func TestStrandedService(t *testing.T) {
	mounting := func(m v1.Mount) (s v1.ServiceSpec) {
		s.Mounts = []v1.Mount{m}
		return s
	}
	withSecret, withConfig := mounting(v1.Mount{Secret: "a"}), mounting(v1.Mount{Config: "a"})
	withLogin := v1.ServiceSpec{TaskTemplate: v1.TaskTemplate{ImageCredentials: "registry"}}
	for name, c := range map[string]struct {
		web, other v1.ServiceSpec
		want       bool
	}{
		"no ties":                 {want: true},
		"a Secret of its own":     {web: withSecret, other: withConfig, want: true},
		"a shared registry login": {web: withLogin, other: withLogin, want: true},
		"a shared Secret":         {web: withSecret, other: withSecret},
		"a shared Config":         {web: withConfig, other: withConfig},
		"data":                    {web: mounting(v1.Mount{Volume: "data"})},
		"a dependency":            {web: v1.ServiceSpec{DependsOn: []v1.Dependency{{Service: "other"}}}},
	} {
		set, web, other := meta.New[v1.Set]("site"), meta.New[v1.Service]("web"), meta.New[v1.Service]("other")
		set.Status.Since, set.Status.Retry, web.Metadata.UID = 10, &v1.Retry{Count: 1}, 11
		web.Spec, other.Spec = c.web, c.other
		web.SetDefaults()
		contract := Controller{}.Contract()
		r := &run{set: set, status: &set.Status}
		r.tx = control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{set, web, other}, 11), &contract, time.Now())
		failing := member{key: web.Key(), state: failed}
		if r.isStranded(failing) {
			t.Errorf("%s: stranded while the whole set can go back", name)
		}
		r.hold("the rollback has failed")
		if got := r.isStranded(failing); got != c.want {
			t.Errorf("%s: stranded = %t, want %t", name, got, c.want)
		}
	}
}

func TestFailureNamesStrandedService(t *testing.T) {
	keep := &Keep{cause: keyOf("web"), template: "b"}
	f := v1.SetFailure{Cause: keyOf("api"), Message: "api crashes"}
	for range 2 { // a large rollback takes several commits
		keep.blameStranded(&f)
	}
	if want := "api crashes; service web has failed, too"; f.Message != want || f.Cause != keep.cause {
		t.Errorf("the failure is %q of %s, want %q of %s", f.Message, f.Cause, want, keep.cause)
	}
}
