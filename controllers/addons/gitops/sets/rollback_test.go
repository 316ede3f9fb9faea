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
	return &run{Controller: Controller{Memory: &Memory{}}, set: set, status: &set.Status, tx: control.NewTx(snapshot, &contract, time.Now())}
}

func TestNewServiceIsBlamedWhileOthersGoBackAlone(t *testing.T) {
	for name, c := range map[string]struct {
		web    v1.ServiceSpec
		reason string
		blamed bool
		images []string
	}{
		"it crashes":         {blamed: true},
		"it lacks its image": {reason: v1.ReasonImagePull, blamed: true, images: []string{"web:2"}},
		"data":               {web: v1.ServiceSpec{TaskTemplate: v1.TaskTemplate{Mounts: []v1.Mount{{Volume: "data"}}}}},
		"a dependency":       {web: v1.ServiceSpec{DependsOn: []v1.Dependency{{Service: "api"}}}},
	} {
		web, task := meta.New[v1.Service]("web"), meta.New[v1.Task]("web-1-1")
		web.Metadata.UID, web.Spec = 11, c.web
		task.Metadata.Owner = meta.OwnerOf(web)
		task.Spec.Service, task.Spec.Image, task.Status.Reason = "web", "web:2", c.reason
		r := afterFailedRollback(web, task)
		r.status.Retry.Images = []string{"api:2"}
		r.clock().verdict.all = []member{{entry: "web", key: web.Key(), state: failed}}
		f := v1.SetFailure{Cause: keyOf("api"), Message: "api crashes"}
		if r.blameNewService(&f) {
			t.Errorf("%s: it is blamed while the whole set can go back", name)
		}
		r.hold("the rollback has failed")
		for range 2 {
			if got := r.blameNewService(&f); got != c.blamed {
				t.Errorf("%s: blamed = %t, want %t", name, got, c.blamed)
			}
		}
		isRecorded := f.Message == "api crashes; service web has failed, too" && f.Cause == web.Key()
		if c.blamed && (!isRecorded || !slices.Equal(r.status.Retry.Images, c.images)) {
			t.Errorf("%s: failure = %+v, retry = %+v", name, f, r.status.Retry)
		}
	}
}
