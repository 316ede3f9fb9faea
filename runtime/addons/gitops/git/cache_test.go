package git

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"crypto/sha1"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// Whichever file of the cache is damaged: with a server it heals, and without one nothing looks as if the commit lacked it.
func TestDamagedCache(t *testing.T) {
	for _, filter := range []string{"true", "false"} {
		repo := gittest.Serve(t, nil)
		repo.Git(repo.Work, "config", "uploadpack.allowFilter", filter)
		files := map[string]string{"north/a.yaml": "a: 1\n", "north/deep/b.yaml": "b: 1\n"}
		var down atomic.Bool
		s := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if down.Load() {
				w.WriteHeader(http.StatusNotFound)
				return
			}
			repo.Backend.ServeHTTP(w, r)
		}))
		s.from.Ref = repo.Commit(files)
		s.expect(files)
		all, _ := filepath.Glob(filepath.Join(s.cache.Dir, objectsDir, "*"))
		if len(all) != 6 {
			t.Fatalf("the cache has %q", all)
		}
		for i, file := range append(all, filepath.Join(s.cache.Dir, headsFile)) {
			other := []byte(text(t, all[(i+1)%len(all)]))
			for _, damage := range []func() error{
				func() error { return os.Remove(file) },
				func() error { return os.Truncate(file, 8) },
				func() error { return os.WriteFile(file, other, 0o600) },
			} {
				if err := damage(); err != nil {
					t.Fatal(err)
				}
				down.Store(true)
				expectFailure(t, s)
				down.Store(false)
				s.expect(files)
			}
		}
	}
}

func expectFailure(t *testing.T, s *site) {
	t.Helper()
	c, err := s.cache.Fetch(t.Context(), s.from)
	if err != nil {
		if c.Hash != "" {
			t.Errorf("the commit is blamed: %v", err)
		}
		return
	}
	defer c.Files.Close()
	err = fs.WalkDir(c.Files, "north", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			_, err = fs.ReadFile(c.Files, name)
		}
		return err
	})
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) || c.Files.Err() == nil {
		t.Errorf("reading: %v; the tree says %v", err, c.Files.Err())
	}
}

// The next commit may be a delta against what is damaged.
func TestDamagedBase(t *testing.T) {
	repo := gittest.Serve(t, nil)
	s := newSite(t, repo.Backend)
	repo.Commit(manifest(0))
	s.expect(manifest(0))
	if err := os.Truncate(s.cache.path(plumbing.NewHash(repo.Git(repo.Work, "rev-parse", "HEAD:north/web.yaml"))), 30); err != nil {
		t.Fatal(err)
	}
	repo.Commit(manifest(1))
	s.expect(manifest(1))
}

func TestDamagedLocalRepository(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Commit(map[string]string{"north/a.yaml": "a: 1\n", "north/deep/b.yaml": "b: 1\n"})
	tree := repo.Git(repo.Work, "rev-parse", "HEAD:north/deep")
	if err := os.Remove(filepath.Join(repo.Work, ".git", "objects", tree[:2], tree[2:])); err != nil {
		t.Fatal(err)
	}
	expectFailure(t, &site{cache: &Cache{}, from: Source{URL: repo.Work}})
}

func TestLinkBreaksInPack(t *testing.T) {
	repo := gittest.Serve(t, nil)
	var cut atomic.Bool
	s := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if cut.Load() {
			w = &cutWriter{ResponseWriter: w, left: 50_000}
		}
		repo.Backend.ServeHTTP(w, r)
	}))
	files := map[string]string{"a.yaml": "a: 1\n", "b.bin": gittest.Noise(1, 200_000), "c.yaml": "c: 1\n"}
	repo.Commit(files)
	cut.Store(true)
	if c, err := s.cache.Fetch(t.Context(), s.from); !errors.Is(err, io.ErrUnexpectedEOF) || c.Hash != "" {
		t.Errorf("%+v, %v", c, err)
	}
	cut.Store(false)
	s.expect(files)
}

// cutWriter drops the end of an answer.
type cutWriter struct {
	http.ResponseWriter
	left int
}

func (c *cutWriter) Write(b []byte) (int, error) {
	n, err := c.ResponseWriter.Write(b[:min(len(b), c.left)])
	c.left -= n
	return len(b), err
}

// Release 0.2 kept a bare repository, and a directory of manifests for each commit.
func TestCacheOfEarlierRelease(t *testing.T) {
	repo := gittest.Serve(t, nil)
	s := newSite(t, repo.Backend)
	hash := repo.Commit(manifest(0))
	repo.Git(repo.Work, "clone", "-q", "--bare", repo.Work, filepath.Join(s.cache.Dir, "objects.git"))
	if err := os.CopyFS(filepath.Join(s.cache.Dir, hash), os.DirFS(filepath.Join(repo.Work, "north"))); err != nil {
		t.Fatal(err)
	}
	s.expect(manifest(0))
	if left, _ := filepath.Glob(filepath.Join(s.cache.Dir, "*")); len(left) != 2 {
		t.Errorf("there are %q", left)
	}
}

// patch agrees with go-git on deltas, and on damaged ones it makes as many bytes as promised or fails.
func TestPatch(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 2))
	base := []byte(gittest.Noise(1, 200_000))
	for range 50 {
		var want []byte
		for range 1 + chance.IntN(6) {
			from := chance.IntN(len(base))
			want = append(append(want, base[from:from+chance.IntN(len(base)-from)]...), gittest.Noise(2, 1+chance.IntN(300))...)
		}
		steps := packfile.DiffDelta(base, want)
		for range 2 { // the sizes
			steps = steps[bytes.IndexFunc(steps, func(r rune) bool { return r < 0x80 })+1:]
		}
		var got bytes.Buffer
		run := func() error {
			got.Reset()
			return patch(&got, int64(len(want)), bytes.NewReader(base), bufio.NewReader(bytes.NewReader(steps)))
		}
		if err := run(); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Fatalf("%d of %d bytes: %v", got.Len(), len(want), err)
		}
		steps[chance.IntN(min(len(steps), 8))] = byte(chance.Uint32())
		if err := run(); got.Len() > len(want) || err == nil && got.Len() != len(want) {
			t.Fatalf("%d of %d bytes: %v", got.Len(), len(want), err)
		}
	}
}

// A delta may come before its base, which may be a delta, too.
func TestDeltasBeforeTheirBase(t *testing.T) {
	texts := [][]byte{[]byte(manifest(0)["north/web.yaml"]), []byte(manifest(1)["north/web.yaml"]), []byte(manifest(2)["north/web.yaml"])}
	pack := bytes.NewBufferString("PACK\x00\x00\x00\x02\x00\x00\x00\x03")
	for i := 2; i >= 0; i-- {
		kind, data, base := plumbing.BlobObject, texts[i], []byte(nil)
		if i > 0 {
			h := plumbing.ComputeHash(plumbing.BlobObject, texts[i-1])
			kind, data, base = plumbing.REFDeltaObject, packfile.DiffDelta(texts[i-1], texts[i]), h[:]
		}
		pack.Write(append([]byte{0x80 | byte(kind)<<4 | byte(len(data)&15), byte(len(data) >> 4)}, base...))
		z := zlib.NewWriter(pack)
		z.Write(data)
		z.Close()
	}
	sum := sha1.Sum(pack.Bytes())
	pack.Write(sum[:])
	c := &Cache{Dir: t.TempDir()}
	if err := errors.Join(os.Mkdir(filepath.Join(c.Dir, objectsDir), 0o700), c.unpack(t.Context(), pack)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.object(plumbing.ComputeHash(plumbing.BlobObject, texts[2]), nil); err != nil {
		t.Error(err)
	}
}

// Whatever is changed in the answer to a fetch, it fails or brings the right objects.
func TestDamagedAnswer(t *testing.T) {
	repo := gittest.Serve(t, nil)
	head := plumbing.NewHash(repo.Commit(map[string]string{"a.yaml": manifest(1)["north/web.yaml"], "b.yaml": manifest(2)["north/web.yaml"]}))
	pack := filepath.Join(t.TempDir(), "p")
	pack += "-" + repo.Git(repo.Work, "pack-objects", "-q", "--all", "--delta-base-offset", pack) + ".pack"
	var m message
	m.line("packfile")
	m.line("\x01%s", text(t, pack))
	m.WriteString(flushPacket)
	chance := rand.New(rand.NewPCG(3, 4))
	for round := range 200 {
		answer := bytes.Clone(m.Bytes())
		if round > 0 {
			answer[chance.IntN(len(answer))] = byte(chance.Uint32())
		}
		c := &Cache{Dir: t.TempDir()}
		_ = new(greeting).read(newPackets(bytes.NewReader(answer)))
		r, err := newPackets(bytes.NewReader(answer)).pack()
		if err = errors.Join(err, os.Mkdir(filepath.Join(c.Dir, objectsDir), 0o700)); err == nil {
			err = c.unpack(t.Context(), r)
		}
		if err != nil && round > 0 {
			continue
		}
		commit, _, unread := peel(c, head)
		if err != nil || unread != nil {
			t.Fatalf("round %d: %v, %v", round, err, unread)
		}
		if got := read(t, Commit{Files: &Tree{objects: c, root: commit.TreeHash}}, "b.yaml"); !strings.HasSuffix(got, "round: 2\n") {
			t.Fatalf("round %d: %q", round, got)
		}
	}
}
