package sets

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestEditOfSourceRetriesNoFailure(t *testing.T) {
	s := newStore()
	r := requestOf(t, "shop", "{apiVersion: warren.io/v1, kind: Service, metadata: {name: web}, spec: {image: web}}")
	r.Version.Request, r.Version.Retry = "sync", true
	submit := func() *v1.Set {
		t.Helper()
		if _, err := s.Submit(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		set, err := s.Get(t.Context(), "shop")
		if err != nil {
			t.Fatal(err)
		}
		return meta.CloneOf(set)
	}
	set := submit()
	set.Status.Failed = []v1.SetFailure{{Version: set.Spec.Wanted}}
	put(t, s, set)

	r.Version.Generation++ // its fetch began before the failure
	if set = submit(); set.Status.FailureOf(set.Spec.Wanted) == nil {
		t.Error("the failed revision is tried again without a request")
	}
	r.Version.Request = "another sync"
	if set = submit(); set.Status.FailureOf(set.Spec.Wanted) != nil {
		t.Error("a request does not retry the failed revision")
	}
}
