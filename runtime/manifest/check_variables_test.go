package manifest

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/unfilled"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// Only a manager can tell whether a value of a Secret has had its variable before.
func TestVariablesInHiddenValues(t *testing.T) {
	for _, x := range []struct {
		release, was string
		refused      bool
	}{
		{"0.2.5", "sesame", true}, {meta.Release, "sesame", true},
		{"0.2.5", "${HOME}/b", false}, {meta.Release, "${HOME}/b", false},
		{"0.2.5", "${HOME}/a", true}, {meta.Release, "${HOME}/a", false},
	} {
		n := meta.New[v1.Node]("n1")
		n.Status.Role, n.Status.Version = v1.RoleManager, x.release+"+1a2b3c4d"
		s := store.Admit(memstore.New(n), v1.Kinds, time.Now)
		if x.release == meta.Release {
			s = unfilled.Guard{Store: s}
		}
		apply := func(value string) error {
			docs, err := Read(strings.NewReader("{apiVersion: warren.io/v1, kind: Secret, metadata: {name: a}, "+
				"spec: {stringData: {key: '"+value+"'}}}"), "-")
			if err == nil {
				_, err = Apply(t.Context(), store.Redact(s, v1.Kinds), Objects(docs), Options{Documents: docs})
			}
			return err
		}
		earlier := meta.New[v1.Secret]("a")
		earlier.Spec.Put("key", []byte(x.was))
		if _, err := s.Commit(t.Context(), store.CreateOp(earlier)); err != nil {
			t.Fatal(err)
		}
		if err := apply("${HOME}/b"); (err != nil) != x.refused {
			t.Errorf("%+v: %v", x, err)
		}
	}
}
