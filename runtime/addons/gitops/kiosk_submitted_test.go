package gitops

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// No leader applies the revision, so the cluster differs from it as after a rollback.
func TestUpgradeChangesNoRevision(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := Kiosk{Path: t.TempDir(), Sets: sets.Store{Store: memstore.New(), Now: time.Now,
		Admit:       func(s store.Store) store.Store { return store.Admit(s, v1.Kinds, time.Now) },
		OpenSecrets: func(context.Context, meta.Object) error { return nil },
	}}
	file := filepath.Join(d.Path, "compose.yaml")
	must(os.WriteFile(file, []byte("name: my_shop\nservices: {web: {image: a, container_name: www, expose: [80]}}"), 0o600))
	read := func() manifest.Contents {
		c, err := d.read(t.Context())
		must(err)
		return c
	}
	submit := func(c manifest.Contents) int64 {
		number, err := d.Sets.Submit(t.Context(), d.request(c))
		must(err)
		return number
	}

	earlier := read()
	for _, name := range []string{v1.AnnotationHealthcheck, composename.AnnotationContainerName, composename.AnnotationExpose,
		composename.ProjectLabel} {
		earlier.Documents[0].Object.Meta().Annotate(name, "")
	}
	before := submit(earlier)
	if submit(read()) != before {
		t.Error("files that nobody has touched became a new revision")
	}

	must(os.Chtimes(file, time.Time{}, time.Now().Add(time.Hour)))
	if read().Documents[0].Object.Meta().Annotations[composename.AnnotationExpose] == "" {
		t.Error("a saved file is read as before")
	}
}
