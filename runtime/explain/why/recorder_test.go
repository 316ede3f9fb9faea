package why

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestBackupRunIsARequest(t *testing.T) {
	var from meta.Object = meta.New[v1.BackupTarget]("offsite")
	for _, request := range []string{"first", "second"} {
		to := from.Clone()
		to.Meta().Annotate(v1.AnnotationBackupAt, request)
		if got, want := fieldsOf(manifest.Changes(from, to)), "backup requested"; got != want {
			t.Errorf("%s run: %q, want %q", request, got, want)
		}
		from = to
	}
}

func TestChangeOfCustomObjectHasNoValues(t *testing.T) {
	from := meta.New[v1.CustomResource]("Camera.front")
	to := meta.CloneOf(from)
	if err := to.Spec.UnmarshalJSON([]byte(`{"pin": "hunter2"}`)); err != nil {
		t.Fatal(err)
	}
	r := recorded{Store: memstore.New(from)}
	op := store.Op{Verb: store.Put, Key: to.Key(), Object: to, Guard: store.Any}
	effect, _, err := r.deed(t.Context(), op, map[meta.Key][]string{})
	if want := "spec.pin changed"; err != nil || effect.Reason != want {
		t.Errorf("got %q, %v; want %q", effect.Reason, err, want)
	}
}
