package treetar

import (
	"io/fs"
	"os"
	"slices"
	"testing"
	"testing/fstest"
)

// TestUnfitNames copies all that Windows can hold, and names the rest.
func TestUnfitNames(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	if err := os.CopyFS(from, fstest.MapFS{"12:00.log": {}, "aux/a": {}, "aux/b/c": {}, "sub/why?": {}, "sub/good": {}}); err != nil {
		t.Fatal(err)
	}
	in, err := Stream(t.Context(), from)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	root, err := os.OpenRoot(to)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var unfit, copied []string
	if err := Unpack(root, "copy", in, Options{Unfit: func(name string, _ error) { unfit = append(unfit, name) }}); err != nil {
		t.Fatal(err)
	}
	if slices.Sort(unfit); !slices.Equal(unfit, []string{"12:00.log", "aux", "sub/why?"}) {
		t.Errorf("left out %q", unfit)
	}
	err = fs.WalkDir(root.FS(), "copy", func(name string, _ fs.DirEntry, err error) error {
		copied = append(copied, name)
		return err
	})
	if err != nil || !slices.Equal(copied, []string{"copy", "copy/sub", "copy/sub/good"}) {
		t.Errorf("copied %q: %v", copied, err)
	}
}
