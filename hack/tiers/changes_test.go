package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// clone is a repository for tests.
type clone struct {
	repository
	t *testing.T
}

func newClone(t *testing.T) clone {
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	c := clone{repository(t.TempDir()), t}
	c.do("init", "-b", "main")
	c.do("config", "user.name", "Anna")
	c.do("config", "user.email", "anna@example.org")
	return c
}

func (c clone) do(args ...string) string {
	c.t.Helper()
	out, err := c.git(c.t.Context(), args...)
	if err != nil {
		c.t.Fatal(err)
	}
	return out
}

func (c clone) write(name, text string) {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(string(c.repository), name), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// commit adds a file, and returns the commit.
func (c clone) commit(name string) string {
	c.t.Helper()
	c.write(name, name)
	c.do("add", name)
	c.do("commit", "-m", name)
	return c.do("rev-parse", "HEAD")
}

func TestChangedFiles(t *testing.T) {
	c := newClone(t)
	check := func(what string, want ...string) {
		t.Helper()
		if got, err := c.changedSince(t.Context(), c.defaultBase(t.Context())); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", what, got, err, want)
		}
	}
	c.commit("edited")
	c.commit("moved")
	c.commit("last")
	check("without own work", "last")

	c.commit("of others")
	c.do("checkout", "--detach", "HEAD~1")
	c.commit("own")
	check("behind main", "own")

	c.write("edited", "again")
	c.write(".gitignore", "ignored\n")
	c.write("ignored", "")
	c.do("mv", "moved", "renamed")
	check("with uncommitted work", ".gitignore", "edited", "moved", "own", "renamed")

	for _, bad := range []string{"", "nothing", "--all", "0000000000000000000000000000000000000000"} {
		if got, err := c.changedSince(t.Context(), bad); err == nil {
			t.Errorf("since %q: got %q, want an error", bad, got)
		}
	}
}
