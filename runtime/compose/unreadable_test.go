package compose_test

import (
	"io/fs"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

// closedTree has directories that belong to another user, as that of a database does after it has run in Docker.
type closedTree struct{ compose.LocalTree }

func (closedTree) ReadDir(name string) ([]fs.DirEntry, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
}

func TestUnreadableDirectoryIsNotTakenForEmpty(t *testing.T) {
	t.Chdir(t.TempDir())
	put(t, "data/rows", 0o600, nil)
	for _, bind := range []string{"./data:/data", "./data:/data:ro", "./data:/etc/app"} {
		files := []manifest.Text{{Name: "compose.yaml", Data: []byte("services: {a: {image: a, volumes: ['" + bind + "']}}")}}
		p, err := compose.Load(t.Context(), files, compose.Options{Name: "p", Tree: closedTree{}})
		if err != nil {
			t.Fatal(err)
		}
		if got := named[v1.Volume](p, "p-dir-data").Metadata.Annotations[manifest.AnnotationUnreadable]; got != "data" {
			t.Errorf("%s: the unreadable directory of the volume is %q, want data", bind, got)
		}
		_, err = compose.Load(t.Context(), files, compose.Options{Name: "p", Tree: closedTree{}, Strict: true})
		if err == nil || !strings.Contains(err.Error(), "cannot read data") {
			t.Errorf("%s: error of a source = %v, want a refusal", bind, err)
		}
	}
}
