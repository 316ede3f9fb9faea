package manifest

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/unfilled"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// Only a manager can tell whether a value of a Secret has had its variable before.
func TestVariablesInHiddenValues(t *testing.T) {
	for was, isRefused := range map[string]bool{"sesame": true, "${HOME}/b": false, "${HOME}/a": false} {
		s := unfilled.Guard{Store: store.Admit(memstore.New(), v1.Kinds, time.Now)}
		apply := func(value string) error {
			docs, err := Read(strings.NewReader("{apiVersion: warren.io/v1, kind: Secret, metadata: {name: a}, "+
				"spec: {stringData: {key: '"+value+"'}}}"), "-")
			if err == nil {
				_, err = Apply(t.Context(), store.Redact(s, v1.Kinds), Objects(docs), Options{Documents: docs})
			}
			return err
		}
		earlier := meta.New[v1.Secret]("a")
		earlier.Spec.Put("key", []byte(was))
		if _, err := s.Commit(t.Context(), store.CreateOp(earlier)); err != nil {
			t.Fatal(err)
		}
		if err := apply("${HOME}/b"); (err != nil) != isRefused {
			t.Errorf("%s: %v", was, err)
		}
	}
}
