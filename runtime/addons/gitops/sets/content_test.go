package sets

import (
	"bytes"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// If the same manifests counted as other ones after an upgrade, a revision that has failed would be applied again.
func TestStoredManifestsAreMigrated(t *testing.T) {
	s, set, ing := newStore(), meta.New[v1.Set]("shop"), meta.New[v1.Ingress]("shop")
	ing.Spec.Rules = []v1.IngressRule{{Service: "web", Allow: &v1.IngressAllow{Addresses: []string{"10.0.0.0/8"}}}}
	today, err := s.encode([]meta.Object{ing})
	if err != nil {
		t.Fatal(err)
	}
	marked := today
	marked.text = bytes.Replace(today.text, []byte(`"web"`), []byte(`"steps:web"`), 1)
	marked.text = append([]byte("limited to a project\n"), marked.text...)
	if err := s.write(t.Context(), set, &set.Spec.Wanted, marked); err != nil {
		t.Fatal(err)
	}
	if _, isKnown, err := s.find(t.Context(), set, today); err != nil || !isKnown {
		t.Errorf("the manifests are known: %t, %v", isKnown, err)
	}
}
