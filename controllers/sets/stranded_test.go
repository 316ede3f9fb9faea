package sets

import (
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// afterFailedRollback returns a run of a set whose good revision was replaced at revision 10 of the store.
func afterFailedRollback(objects ...meta.Object) *run {
	set, contract := meta.New[v1.Set]("site"), Controller{}.Contract()
	set.Status.Since, set.Status.Retry = 10, &v1.Retry{Count: 1}
	snapshot := control.NewSnapshot(v1.Kinds, append(objects, set), 11)
	return &run{set: set, status: &set.Status, tx: control.NewTx(snapshot, &contract, time.Now())}
}

func TestStrandedService(t *testing.T) {
	mounting := func(m v1.Mount) (s v1.ServiceSpec) {
		s.Mounts = []v1.Mount{m}
		return s
	}
	withSecret, withConfig := mounting(v1.Mount{Secret: "a"}), mounting(v1.Mount{Config: "a"})
	changed, unchanged := meta.New[v1.Config]("a"), meta.New[v1.Config]("ca")
	changed.Metadata.Revision, unchanged.Metadata.Revision = 11, 10
	withUnchanged := mounting(v1.Mount{Config: "ca"})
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
		"an unchanged Config":     {web: withUnchanged, other: withUnchanged, want: true},
		"data":                    {web: mounting(v1.Mount{Volume: "data"})},
		"a dependency":            {web: v1.ServiceSpec{DependsOn: []v1.Dependency{{Service: "other"}}}},
	} {
		web, other := meta.New[v1.Service]("web"), meta.New[v1.Service]("other")
		web.Metadata.UID = 11
		web.Spec, other.Spec = c.web, c.other
		web.SetDefaults()
		r := afterFailedRollback(web, other, changed, unchanged)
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

func TestStrandedServiceAwaitsItsOwnImages(t *testing.T) {
	for reason, want := range map[string][]string{v1.ReasonImagePull: {"web:2"}, "": nil} {
		web, task := meta.New[v1.Service]("web"), meta.New[v1.Task]("web-1-1")
		task.Spec.Service, task.Spec.Image, task.Status.Reason = "web", "web:2", reason
		r := afterFailedRollback(web, task)
		r.status.Retry.Images = []string{"api:2"}
		got := r.retryOfStranded(&Keep{cause: web.Key(), template: "b"})
		if !slices.Equal(got.Images, want) || got.Count != 1 {
			t.Errorf("reason %q: retry = %+v, want the same count and the images %v", reason, got, want)
		}
	}
}

func TestWaiterForNetworkGoesBack(t *testing.T) {
	for want, mounts := range map[bool][]v1.Mount{true: nil, false: {{Volume: "data"}}} {
		app := meta.New[v1.Service]("app")
		app.Spec.NetworkOf, app.Spec.Mounts = "vpn", mounts
		back := map[meta.Key]bool{keyOf("vpn"): true}
		afterFailedRollback(app).addWaiters(back, []member{{key: app.Key(), state: failed}})
		if got := back[app.Key()]; got != want {
			t.Errorf("with %d volumes: goes back = %t, want %t", len(mounts), got, want)
		}
	}
}
