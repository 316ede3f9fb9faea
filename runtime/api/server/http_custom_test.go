package server

import (
	"net/http"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestHTTPDeclaredKind(t *testing.T) {
	f, d := serve(t, nil), meta.New[v1.CustomResourceDefinition]("camera")
	d.Spec.KindName, d.Spec.Plural = "Camera", "cameras"
	front, door := meta.New[v1.CustomResource]("Camera.front"), meta.New[v1.CustomResource]("Door.front")
	commit(t, f.store, put(d), put(front), put(door))
	expect := func(body string) {
		t.Helper()
		const want = `{"apiVersion":"custom.warren.io/v1","kind":"Camera","metadata":{"name":"front",`
		if !strings.Contains(body, want) || strings.Contains(body, "Door") || strings.Contains(body, "CustomResource") {
			t.Errorf("got %s", body)
		}
	}
	for _, path := range []string{"/v1/cameras", "/v1/Camera/front"} {
		_, body := f.get(t, path)
		expect(body)
	}
	next := f.lines(t, "/v1/cameras?watch=1")
	expect(next())
	commit(t, f.store, put(front), put(door))
	expect(next())
	if code, body := f.get(t, "/v1/doors"); code != http.StatusNotFound {
		t.Errorf("a kind that is not declared: %d %s", code, body)
	}
}
