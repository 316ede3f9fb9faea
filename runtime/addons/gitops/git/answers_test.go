package git

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// A server or a proxy may close a connection just as it is used again.
func TestConnectionIsNotKept(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Commit(manifest(0))
	var used sync.Map
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, again := used.LoadOrStore(r.RemoteAddr, true); again {
			panic(http.ErrAbortHandler)
		}
		repo.Backend.ServeHTTP(w, r)
	}))
	t.Cleanup(web.Close)
	s := newSite(t, nil)
	s.from = Source{URL: web.URL + "/work/.git"}
	s.expect(manifest(0))
}

// repeating reads a text again and again.
type repeating struct {
	text string
	at   int
}

func (r *repeating) Read(b []byte) (int, error) {
	n := copy(b, r.text[r.at:])
	r.at = (r.at + n) % len(r.text)
	return n, nil
}

func TestAnswerWithoutEnd(t *testing.T) {
	for _, begin := range []string{"ACK ", "\x02"} { // before the pack, and progress within it
		var m message
		m.line("%s%s", begin, strings.Repeat("x", 60_000))
		pack, err := newPackets(io.LimitReader(&repeating{text: m.String()}, 2*maxChatter)).pack()
		if err == nil {
			_, err = io.Copy(io.Discard, pack)
		}
		if !errors.Is(err, errChatter) {
			t.Errorf("%q: %v", begin, err)
		}
	}
}

func TestSHA256IsRefused(t *testing.T) {
	repo := gittest.Serve(t, nil)
	if err := os.RemoveAll(filepath.Join(repo.Work, ".git")); err != nil {
		t.Fatal(err)
	}
	repo.Git(repo.Work, "init", "-q", "--object-format=sha256")
	repo.Commit(manifest(0))
	for _, from := range []Source{newSite(t, repo.Backend).from, newSite(t, oldProtocol(repo.Backend)).from, {URL: repo.Work}} {
		_, err := (&Cache{Dir: t.TempDir()}).Fetch(t.Context(), from)
		if err == nil || !strings.Contains(err.Error(), "uses sha256") {
			t.Errorf("%s: %v", from.URL, err)
		}
	}
}

// The server no longer knows the commit that the cache has, or the branch goes back to its parent.
func TestRewrittenHistory(t *testing.T) {
	for _, filter := range []string{"true", "false"} {
		repo := gittest.Serve(t, nil)
		repo.Git(repo.Work, "config", "uploadpack.allowFilter", filter)
		sites := []*site{newSite(t, repo.Backend), newSite(t, oldProtocol(repo.Backend))}
		expect := func(round int) {
			t.Helper()
			for _, s := range sites {
				s.expect(manifest(round))
			}
		}
		repo.Commit(manifest(0))
		repo.Commit(manifest(1))
		expect(1)
		repo.Git(repo.Work, "reset", "-q", "--hard", "HEAD~")
		expect(0)
		repo.Git(repo.Work, "reflog", "expire", "--expire=now", "--all")
		repo.Git(repo.Work, "gc", "-q", "--prune=now")
		repo.Commit(manifest(2))
		expect(2)
	}
}
