package git

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

func TestFetch(t *testing.T) {
	s := gittest.Serve(t, nil)
	first := s.Commit(map[string]string{"site/web.yaml": "a: 1\n", "site/deep/x.JSON": "{}", "README.md": "x", ".github/ci.yaml": "x", "big.bin": strings.Repeat("0123456789abcdef", 1<<12)})
	s.Git(s.Work, "tag", "-a", "v1", "-m", "one")
	c := &Cache{Dir: filepath.Join(t.TempDir(), "x")}
	from := Source{URL: s.URL, Username: "anna", Password: "secret"}
	got, err := c.Fetch(t.Context(), from)
	if err != nil || got.Hash != first || got.Author != "Anna" || got.Subject != "change" || got.Time.IsZero() {
		t.Fatalf("%+v, %v", got, err)
	}
	if err := fstest.TestFS(got.Files, "site/web.yaml", "site/deep/x.JSON", "big.bin"); err != nil {
		t.Error(err)
	}

	// What did not change is not fetched again, and of what did only that comes.
	before := state(t, c.Dir)
	if _, err := c.Fetch(t.Context(), from); err != nil || state(t, c.Dir) != before {
		t.Errorf("something was written though nothing has changed: %v", err)
	}
	second := s.Commit(map[string]string{"site/web.yaml": "a: 2\n"})
	s.Sent.Store(0)
	if got, err = c.Fetch(t.Context(), from); err != nil || got.Hash != second {
		t.Fatalf("%+v, %v", got, err)
	}
	t.Logf("%d bytes came for one changed line", s.Sent.Load())
	for ref, want := range map[string]string{"v1": first, "refs/tags/v1": first, first: first, "main": second, "": second} {
		from.Ref = ref
		if got, err = c.Fetch(t.Context(), from); err != nil || got.Hash != want {
			t.Errorf("%q: %+v, %v", ref, got, err)
		}
	}
	// The branch begins anew, as after a forced push.
	s.Git(s.Work, "checkout", "-q", "--orphan", "new")
	s.Git(s.Work, "branch", "-D", "main")
	s.Git(s.Work, "branch", "-m", "main")
	third := s.Commit(map[string]string{"site/web.yaml": "a: 3\n"})
	from.Ref = "main"
	if got, err = c.Fetch(t.Context(), from); err != nil || got.Hash != third {
		t.Errorf("%+v, %v", got, err)
	}
}

// Who names a commit gets that one, also when its branch moves between two questions.
func TestPinnedCommit(t *testing.T) {
	s := gittest.Serve(t, nil)
	pinned := s.Commit(map[string]string{"a.yaml": "x: 1\n"})
	asked := 0
	s.Before = func() {
		if asked++; asked == 2 {
			s.Commit(map[string]string{"a.yaml": "x: 2\n"})
		}
	}
	c := &Cache{Dir: filepath.Join(t.TempDir(), "x")}
	got, err := c.Fetch(t.Context(), Source{URL: s.URL, Username: "anna", Password: "secret", Ref: pinned})
	if err != nil || got.Hash != pinned || read(t, got, "a.yaml") != "x: 1\n" || asked < 3 {
		t.Errorf("after %d questions: %+v, %v", asked, got, err)
	}
	from := Source{URL: s.URL, Username: "anna", Password: "wrong", Ref: pinned}
	if got, err = c.Fetch(t.Context(), from); err != nil || got.Hash != pinned {
		t.Errorf("the server is needed again: %+v, %v", got, err)
	}
	from.Trial = true
	if _, err = c.Fetch(t.Context(), from); err == nil {
		t.Error("a trial has not asked the server")
	}
	from.Password, from.Ref = "secret", strings.Repeat("1", 40)
	if _, err = c.Fetch(t.Context(), from); !errors.Is(err, ErrNoRef) {
		t.Errorf("a commit that does not exist: %v", err)
	}
}

func TestFetchFails(t *testing.T) {
	s := gittest.Serve(t, nil)
	c := &Cache{Dir: filepath.Join(t.TempDir(), "x")}
	good := Source{URL: s.URL, Username: "anna", Password: "secret"}
	fails := func(what string, from Source, want string) {
		t.Helper()
		if _, err := c.Fetch(t.Context(), from); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", what, err)
		}
	}
	fails("empty", good, "has no commits yet")
	s.Commit(map[string]string{"a.yaml": "x"})
	fails("branch", Source{URL: s.URL, Username: "anna", Password: "secret", Ref: "none"}, "has no such branch, tag or commit: none")
	fails("no login", Source{URL: s.URL}, "set credentials")
	fails("bad login", Source{URL: s.URL, Username: "anna", Password: "x"}, "refuses the login")
	fails("repository", Source{URL: s.URL + "x", Username: "anna", Password: "secret"}, "no such repository")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Fetch(ended, good); !errors.Is(err, context.Canceled) {
		t.Errorf("a fetch that nobody waits for: %v", err)
	}
}

// state tells apart what a directory has at two times.
func state(t *testing.T, dir string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(dir, func(p string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil {
			_, _ = io.WriteString(&all, p+info.ModTime().String())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}
