package sets

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

func TestRevisionKeepsRealValues(t *testing.T) {
	const secret = "{apiVersion: warren.io/v1, kind: Secret, metadata: {name: a}, spec: {stringData: {key: '${KEY}'}}}"
	s, o := newStore(), manifest.Options{Set: "shop"}
	filled := requestOf(t, "shop", strings.Replace(secret, "${KEY}", "sesame", 1)).Objects
	if _, err := manifest.Apply(t.Context(), s.Admit(s.Store), filled, o); err != nil {
		t.Fatal(err)
	}
	revision := requestOf(t, "shop", secret).Objects
	if _, err := s.compare(t.Context(), v1.SetVersion{}, revision, o); err == nil || !strings.Contains(err.Error(), "${KEY}") {
		t.Errorf("error = %v, want a refusal of ${KEY}", err)
	}
	if _, err := s.compare(t.Context(), v1.SetVersion{Force: true}, revision, o); err != nil {
		t.Errorf("a forced revision: %v", err)
	}
}
