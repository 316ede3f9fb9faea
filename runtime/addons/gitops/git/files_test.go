package git

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

func TestLinksAndModes(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Git(repo.Work, "config", "uploadpack.allowFilter", "true")
	first := repo.Commit(map[string]string{"base/web/a.yaml": "a", "base/b.yaml": "b", "north/run.sh": "run"})
	for name, to := range map[string]string{"web": "../base/web", "b.yaml": "web/../b.yaml", "out": "../..", "root": "/etc", "loop": "loop", "gone": "x"} {
		if err := os.Symlink(to, filepath.Join(repo.Work, "north", name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(filepath.Join(repo.Work, "north", "run.sh"), 0o700); err != nil {
		t.Fatal(err)
	}
	repo.Commit(nil)
	repo.Git(repo.Work, "update-index", "--add", "--cacheinfo", "160000,"+first+",sub")
	repo.Git(repo.Work, "commit", "-q", "-m", "submodule")
	s := newSite(t, repo.Backend)
	s.expect(map[string]string{"north/web/a.yaml": "a", "north/b.yaml": "b"})
	c, err := s.cache.Fetch(t.Context(), s.from)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]error{"north/out": ErrOutside, "north/root/hosts": ErrOutside, "north/loop": syscall.ELOOP,
		"north/gone": fs.ErrNotExist, "south": fs.ErrNotExist, "sub": ErrSubmodule, "sub/a.yaml": ErrSubmodule, "../x": fs.ErrInvalid} {
		if _, err := c.Files.Open(name); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
	for name, want := range map[string]fs.FileMode{"north/run.sh": 0o755, "north/web/a.yaml": 0o644, "north/web": fs.ModeSymlink | 0o777} {
		if info, err := c.Files.Lstat(name); err != nil || info.Mode() != want {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	if to, err := c.Files.ReadLink("north/web"); to != "../base/web" || err != nil || c.Files.Err() != nil {
		t.Errorf("%q, %v, %v", to, err, c.Files.Err())
	}
	if err := errors.Join(c.CheckDir(""), c.CheckDir("/north/web/")); err != nil || !errors.Is(c.CheckDir("north/run.sh"), ErrNoPath) {
		t.Errorf("directories: %v", err)
	}
}

func TestDatesAreNoVersions(t *testing.T) {
	for _, c := range []struct{ tags, among, want string }{
		{"v1.2.0 1.3 20240101 v20240102 2024.1.5 20240101.1 42", ">=1.2", "1.3"},
		{"v1.2.0 20240101", "*", "v1.2.0"},
		{"v1.2.0 20240101", ">=3", ""},
		{"v1.2.0 v2 v1000", ">=1.2", "v1000"},
		{"20240101", ">=1.2", ""},
		{"v1.2.0 20240101 20240301", ">=20240101", "20240301"},
		{"v1.2.0 2024.1.5 2024.2.0", "~2024.1", "2024.1.5"},
		{"v1.2.1234 20240101", ">=1.2.1000", "v1.2.1234"},
		{"2024.1.5 2025.1.0", ">=0.0.0", "2025.1.0"},
		{"999 1000", ">=1", "1000"},
	} {
		refs := map[string]plumbing.Hash{"refs/heads/9.9": {}}
		for _, tag := range strings.Fields(c.tags) {
			refs[tagPrefix+tag] = plumbing.ZeroHash
		}
		among, err := v1.VersionRange(c.among)
		if got := newest(refs, among, c.among); err != nil || got != c.want {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}
