package images

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestArchives(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"b.tar", "a.tar.gz", "c.tgz", "d.tar.zst", "e.tzst", "H.TAR", "i.tar.xz", "j.Tar.Bz2", ".hidden.tar", "f.tar.part", "g.txt", "far"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err := errors.Join(os.Mkdir(filepath.Join(dir, "folder.tar"), 0o700), os.Symlink("far", filepath.Join(dir, "link.tar")),
		os.Symlink("nowhere", filepath.Join(dir, "lost.tar")))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "layout"), 0o700), os.WriteFile(filepath.Join(dir, "layout", "index.json"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	found, err := archives(dir)
	for i, f := range found {
		found[i] = archiveName(f)
	}
	// A link that leads nowhere is kept: opening it says so.
	want := []string{"H.TAR", "a.tar.gz", "b.tar", "c.tgz", "d.tar.zst", "e.tzst", "i.tar.xz", "j.Tar.Bz2", "layout", "link.tar", "lost.tar"}
	if err != nil || !slices.Equal(found, want) {
		t.Errorf("%q %v", found, err)
	}
	if _, err := archives(filepath.Join(dir, "none")); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}
