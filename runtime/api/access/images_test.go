package access

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// TestNeedImage: a worker may have what its tasks name, and what that was resolved to, but nothing of other services.
func TestNeedImage(t *testing.T) {
	mem, view := asWorker()
	for name, digest := range map[string]string{"web": "sha256:web", "other": "sha256:other"} {
		s := meta.New[v1.Service](name)
		if o, err := mem.Get(t.Context(), s.Key()); err == nil {
			s = meta.CloneOf(o.(*v1.Service))
		}
		s.Status.Image.Digest = digest
		if _, err := mem.Commit(t.Context(), store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any}); err != nil {
			t.Fatal(err)
		}
	}
	all, _, err := view.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for image, want := range map[string]bool{"docker.io/library/web:1": true, "sha256:web": true, "sha256:other": false, "other:1": false} {
		if got := needImage(all, image); got != want {
			t.Errorf("%s: %v", image, got)
		}
	}
}
