package git

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// What a link may have to carry, with TLS and headers, in both directions.
const (
	commitBudget = 100_000
	pollBudget   = 10_000
)

// site follows a repository over a link that counts bytes.
type site struct {
	t     *testing.T
	link  *gittest.Link
	from  Source
	cache *Cache
}

func newSite(t *testing.T, server http.Handler) *site {
	link, address, authority := gittest.ServeLink(t, server)
	return &site{t: t, link: link, from: Source{URL: address, CA: authority}, cache: &Cache{Dir: filepath.Join(t.TempDir(), "cache")}}
}

// oldProtocol is a server that does not know version 2.
func oldProtocol(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Git-Protocol")
		h.ServeHTTP(w, r)
	})
}

// onlyCommits is a server that refuses to send objects that no reference points to.
func onlyCommits(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if bytes.Contains(body, []byte("want ")) && !bytes.Contains(body, []byte("deepen")) {
			var m message
			m.line("ERR want not valid")
			w.Write(m.Bytes())
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		h.ServeHTTP(w, r)
	})
}

// expect fetches, checks files, and returns what that has cost.
func (s *site) expect(files map[string]string) int64 {
	s.t.Helper()
	before := s.link.Bytes.Load()
	c, err := s.cache.Fetch(s.t.Context(), s.from)
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Files.Close()
	for name, want := range files {
		if got := read(s.t, c, name); got != want {
			s.t.Fatalf("%s is %.40q, want %.40q", name, got, want)
		}
	}
	return s.link.Bytes.Load() - before
}

func (s *site) within(budget int64, what string, files map[string]string) {
	s.t.Helper()
	cost := s.expect(files)
	if s.t.Logf("%s: %d bytes", what, cost); cost >= budget {
		s.t.Errorf("%s: more than %d bytes", what, budget)
	}
}

func read(t *testing.T, c Commit, name string) string {
	t.Helper()
	data, err := fs.ReadFile(c.Files, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func manifest(round int) map[string]string {
	return map[string]string{"north/web.yaml": strings.Repeat("a: long enough for a delta\n", 20) + fmt.Sprintln("round:", round)}
}

func TestLargeFileOutsidePath(t *testing.T) {
	size := 100 << 20
	if testing.Short() {
		size = 1 << 20
	}
	repo := gittest.Serve(t, nil)
	repo.Git(repo.Work, "config", "core.compression", "0")
	repo.Commit(map[string]string{"video.bin": gittest.Noise(1, size), "values.yaml": "beside: the video\n"})
	round := 0
	for _, c := range []struct {
		name   string
		server http.Handler
		config string // what uploadpack allows
		first  bool   // the first fetch leaves the file out
	}{
		{"version 2 with filters", repo.Backend, "allowFilter", true},
		{"version 2", repo.Backend, "", false},
		{"version 0 with filters", oldProtocol(repo.Backend), "allowFilter allowAnySHA1InWant", true},
		{"filters and no single blobs", onlyCommits(repo.Backend), "allowFilter", false},
		{"version 0", oldProtocol(repo.Backend), "", false},
	} {
		for _, key := range []string{"allowFilter", "allowAnySHA1InWant"} {
			repo.Git(repo.Work, "config", "uploadpack."+key, fmt.Sprint(strings.Contains(c.config, key)))
		}
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t, c.server)
			push := func() map[string]string {
				round++
				repo.Commit(manifest(round))
				repo.Git(repo.Work, "tag", "-a", "-m", "release", fmt.Sprint("v1.", round))
				return manifest(round)
			}
			files := push()
			if files["values.yaml"] = "beside: the video\n"; c.first {
				s.within(commitBudget, "the first fetch", files)
			} else {
				s.expect(files)
			}
			s.within(commitBudget, "one line", push())
			s.from.Ref = "^1"
			s.within(commitBudget, "a tag of the same commit", manifest(round))
			s.within(commitBudget, "one line and a tag", push())
			push()
			s.cache = &Cache{Dir: s.cache.Dir}
			s.within(commitBudget, "two commits, after a restart", push())
			s.from.Ref = fmt.Sprint("v1.", round-3)
			s.within(commitBudget, "back to an earlier tag", manifest(round-3))
		})
	}
}

// A large file that changes arrives as a delta, and the cache has no more than two commits, however many have come.
func TestCacheDoesNotGrow(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Git(repo.Work, "config", "core.compression", "0")
	s := newSite(t, repo.Backend)
	const size = 1 << 20
	for round := range 6 {
		repo.Commit(map[string]string{"video.bin": gittest.Noise(byte(round), size)})
		repo.Commit(manifest(round))
		s.expect(manifest(round))
		if used := diskUse(t, s.cache.Dir); used > 2*size+size/4 {
			t.Fatalf("after %d commits the cache has %d bytes", round+1, used)
		}
	}
	large := gittest.Noise(9, maxFile+size)
	repo.Commit(map[string]string{"video.bin": large})
	s.expect(nil)
	repo.Commit(map[string]string{"video.bin": large[size:] + "x" + large[:size/2] + large[size/2+9:size]})
	s.within(commitBudget, "a rearranged file", nil)
	c, err := s.cache.Fetch(t.Context(), s.from)
	if err != nil {
		t.Fatal(err)
	}
	before := s.link.Bytes.Load()
	if _, err := c.Files.Open("video.bin"); !errors.Is(err, ErrTooLarge) || c.Files.Err() != nil || s.link.Bytes.Load() != before {
		t.Errorf("the large file: %v, %v", err, c.Files.Err())
	}
}

func diskUse(t *testing.T, dir string) (size int64) {
	t.Helper()
	err := filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			size += info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return size
}

// A commit that is too large is not downloaded again at each poll, and the next one is not blamed for it.
func TestTooLargeDoesNotStick(t *testing.T) {
	if testing.Short() {
		t.Skip("it downloads 256 MiB")
	}
	repo := gittest.Serve(t, nil)
	repo.Git(repo.Work, "config", "core.compression", "0")
	s := newSite(t, repo.Backend)
	repo.Commit(manifest(0))
	s.expect(manifest(0))
	repo.Commit(map[string]string{"video.bin": strings.Repeat("x", maxFetched+1<<20)})
	for try := range 2 {
		before := s.link.Bytes.Load()
		_, err := s.cache.Fetch(t.Context(), s.from)
		// What was on its way when the first download was cut off is counted with the second try.
		if cost := s.link.Bytes.Load() - before; !errors.Is(err, errTooLarge) || try > 0 && cost > maxFetched/16 {
			t.Fatalf("%v after %d bytes", err, cost)
		}
	}
	if used := diskUse(t, s.cache.Dir); used > 10_000 {
		t.Errorf("%d bytes are left behind", used)
	}
	repo.Git(repo.Work, "config", "uploadpack.allowFilter", "true")
	s.within(commitBudget, "the same commit with a filter", manifest(0))
	repo.Git(repo.Work, "config", "uploadpack.allowFilter", "false")
	repo.Git(repo.Work, "rm", "-q", "video.bin")
	repo.Commit(manifest(1))
	s.within(commitBudget, "the commit that removes the file", manifest(1))
}

func TestIdlePoll(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Commit(manifest(0))
	repo.Git(repo.Work, "tag", "-a", "-m", "release", "v1.0")
	repo.AddPullRequests(2000)
	overHTTPS, overDaemon := newSite(t, repo.Backend), newSite(t, nil)
	overDaemon.link = gittest.NewLink(t)
	overDaemon.link.Inetd(t, nil, "git", "daemon", "--inetd", "--export-all", "--log-destination=none")
	overDaemon.from = Source{URL: "git://" + overDaemon.link.Addr().String() + repo.Work}
	for _, s := range []*site{overHTTPS, overDaemon} {
		for _, s.from.Ref = range []string{"", "main", "v1.0", "^1"} {
			s.expect(manifest(0))
			before := state(t, s.cache.Dir)
			s.within(pollBudget, fmt.Sprintf("%.5s %q", s.from.URL, s.from.Ref), manifest(0))
			if state(t, s.cache.Dir) != before {
				t.Errorf("%q: the poll has written something", s.from.Ref)
			}
		}
	}
	old := newSite(t, oldProtocol(repo.Backend))
	if old.expect(manifest(0)) < 10*pollBudget {
		t.Error("the references cost nothing even in version 0, so this test shows nothing")
	}
}

// The files of a directory come together, and only when one of them is read.
func TestBlobsComeByDirectory(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Git(repo.Work, "config", "uploadpack.allowFilter", "true")
	wanted := map[string]string{}
	for i := range 20 {
		wanted[fmt.Sprintf("base/%d.yaml", i)], wanted[fmt.Sprintf("north/%d.yaml", i)] = fmt.Sprint("a: ", i), fmt.Sprint("b: ", i)
	}
	repo.Commit(wanted)
	repo.Commit(map[string]string{"south/a.yaml": gittest.Noise(1, commitBudget), "north/logo.png": gittest.Noise(2, commitBudget)})
	requests := make(chan struct{}, 100)
	s := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- struct{}{}
		repo.Backend.ServeHTTP(w, r)
	}))
	if s.within(commitBudget, "two directories", wanted); len(requests) != 5 {
		t.Errorf("%d requests; want the greeting, references, the commit, and one for each directory", len(requests))
	}
}
