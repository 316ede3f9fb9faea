package mounts

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestHandToGroup(t *testing.T) {
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "outside")
	file := filepath.Join(dir, "sub", "file")
	err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600), os.WriteFile(outside, nil, 0o600),
		os.Symlink(outside, filepath.Join(dir, "link")), os.Symlink(filepath.Dir(outside), filepath.Join(dir, "sub", "dir")))
	if err != nil {
		t.Fatal(err)
	}
	check := func(modes map[string]fs.FileMode) {
		t.Helper()
		if err := handToGroup(dir, os.Getgid()); err != nil {
			t.Fatal(err)
		}
		for name, want := range modes {
			if info, err := os.Stat(name); err != nil || info.Mode() != want {
				t.Errorf("%s is %v, want %s; %v", name, info, want, err)
			}
		}
	}
	check(map[string]fs.FileMode{file: 0o660, filepath.Dir(file): fs.ModeDir | groupDirMode, outside: 0o600})
	if err := os.Chmod(file, 0o600); err != nil {
		t.Fatal(err)
	}
	check(map[string]fs.FileMode{file: 0o600}) // what a task has chosen since then stays
}
