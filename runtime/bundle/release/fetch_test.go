package release

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	"golang.org/x/crypto/ssh"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/pki"
)

const (
	version   = "0.2.3+abc"
	script    = "#!/bin/sh\necho genuine\n"
	otherArch = "mips"
)

var owner, stranger = newKey(1), newKey(2)

func newKey(seed byte) ssh.Signer {
	key, _ := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize)))
	return key
}

func public(key ssh.Signer) []pki.SigningKey { return []pki.SigningKey{{PublicKey: key.PublicKey()}} }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newRelease(t *testing.T, program string, keys ...ssh.Signer) *Release {
	t.Helper()
	r, err := New(version, time.Unix(1800000000, 0))
	must(t, err)
	must(t, r.Add(runtime.GOARCH, []byte(program), zstd.SpeedFastest))
	must(t, r.Add(otherArch, []byte("other"), zstd.SpeedFastest))
	for _, key := range keys {
		must(t, r.Sign(key))
	}
	return r
}

func archiveOf(t *testing.T, r *Release) []byte {
	t.Helper()
	var archive bytes.Buffer
	must(t, r.Write(&archive))
	return archive.Bytes()
}

// node has one image. Like containerd, it does not check what it reads.
type node struct {
	Fetcher
	dir, digest string
	files       layout
	downloads   int
	isObsolete  func(Build) bool
	download    func() error // may be nil
}

func newNode(t *testing.T, r *Release) *node {
	n := &node{dir: filepath.Join(t.TempDir(), "program")}
	n.Fetcher = Fetcher{Images: n, KeysFile: filepath.Join(t.TempDir(), "keys")}
	n.trust(t, owner)
	n.load(t, r)
	return n
}

func (n *node) trust(t *testing.T, keys ...ssh.Signer) {
	text := []byte("# release keys\r\n")
	for _, key := range keys {
		text = append(text, ssh.MarshalAuthorizedKey(key.PublicKey())...)
	}
	must(t, os.WriteFile(n.KeysFile, text, 0o600))
}

func (n *node) load(t *testing.T, r *Release) {
	files, err := readLayout(bytes.NewReader(archiveOf(t, r)))
	must(t, err)
	n.files, n.digest = files, r.Digest
}

func (n *node) fetch(t *testing.T) error {
	_, err := n.Fetch(t.Context(), version, "image", n.dir)
	return err
}

func (n *node) program() string {
	data, _ := os.ReadFile(filepath.Join(n.dir, programFile))
	return string(data)
}

func (n *node) RemoveReleases(_ context.Context, which func(Build) bool) { n.isObsolete = which }

func (n *node) ImageReader() host.ImageReader { return n }

func (n *node) FetchRelease(context.Context, string) (string, error) {
	n.downloads++
	if n.download != nil {
		return n.digest, n.download()
	}
	return n.digest, nil
}

func (n *node) OpenContent(_ context.Context, _, part string, _ int64) (*host.Content, error) {
	if digest.Digest(part).Validate() != nil {
		return nil, host.ErrNotFound
	}
	return &host.Content{SizedReaderAt: struct {
		*bytes.Reader
		io.Closer
	}{bytes.NewReader(n.files[blobName(digest.Digest(part))]), io.NopCloser(nil)}}, nil
}

func TestBadReleasesAreNotStored(t *testing.T) {
	type change func(*Release, *Variant)
	restate := func(edit func(*Statement)) change {
		return func(_ *Release, v *Variant) {
			s, _ := v.Envelope.Statement()
			edit(&s)
			v.Envelope = Envelope{Text: string(encode(s))}
			must(t, v.Envelope.sign(owner))
		}
	}
	resign := func(key ssh.Signer, namespace string) change {
		return func(_ *Release, v *Variant) {
			armored, _ := pki.SignSSH([]byte(v.Envelope.Text), key, namespace)
			v.Envelope.Signatures = []string{string(armored)}
		}
	}
	repack := func(program string) change {
		return func(_ *Release, v *Variant) { v.Layer, _ = packLayer([]byte(program), zstd.SpeedFastest) }
	}
	for name, c := range map[string]struct {
		change change
		want   string
	}{
		"unsigned":          {func(_ *Release, v *Variant) { v.Envelope.Signatures = nil }, "is not signed"},
		"other key":         {resign(stranger, namespace), "is not trusted; sign the release with a key in"},
		"other namespace":   {resign(owner, "warren-bundle"), `not for "warren-release"`},
		"changed statement": {func(_ *Release, v *Variant) { v.Envelope.Text += " " }, "signature does not match"},
		"other version":     {restate(func(s *Statement) { s.Version = "0.2.2" }), "it has version 0.2.2, not"},
		"oversized":         {restate(func(s *Statement) { s.Size = MaxProgram + 1 }), "512Mi are allowed"},
		"no way back":       {restate(func(s *Statement) { s.RollbackTo = "99.1" }), "release by release to 99.1"},
		"swapped variant":   {func(r *Release, v *Variant) { *v = *r.Variants[otherArch] }, "the program is for mips"},
		"missing variant":   {func(r *Release, _ *Variant) { delete(r.Variants, runtime.GOARCH) }, "only for mips"},
		"other program":     {repack(strings.ToUpper(script)), "does not match its checksum"},
		"longer program":    {repack(script + strings.Repeat("\n", 1<<20)), "does not match its checksum"},
		"truncated layer":   {func(_ *Release, v *Variant) { v.Layer.Data = v.Layer.Data[:40] }, "is damaged"},
	} {
		r := newRelease(t, script, owner)
		c.change(r, r.Variants[runtime.GOARCH])
		n := newNode(t, r)
		n.Accept = func(s Statement) error { return s.CheckRollback(meta.Release) }
		if err := n.fetch(t); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error = %v, want %q", name, err, c.want)
		}
		if left, _ := os.ReadDir(filepath.Dir(n.dir)); len(left) > 0 {
			t.Errorf("%s: stored %v", name, left)
		}
	}
}

func TestWhichReleasesAreRemoved(t *testing.T) {
	n := newNode(t, newRelease(t, script, owner))
	n.Confirmed = Build{Version: "0.3"}
	must(t, n.fetch(t))
	for v, want := range map[string]bool{"0.2.2": true, version: false, "0.3": true, "0.3.1": false} {
		if got := n.isObsolete(Build{Version: v}); got != want {
			t.Errorf("%s is removed: %v, want %v", v, got, want)
		}
	}
}

func TestBaseOfDeltaIsRemovedLast(t *testing.T) {
	for name, c := range map[string]struct {
		withBase error // of a download
		want     string
	}{
		"a download":        {nil, "base, removed"},
		"a broken link":     {io.ErrUnexpectedEOF, "base, base"},
		"a disk that fills": {fmt.Errorf("write: %w", syscall.ENOSPC), "base, removed, removed"},
		"a lack of room":    {errors.New("pull: no space left on device for the image: it needs at least 9 MiB"), "base, removed, removed"},
	} {
		n := newNode(t, newRelease(t, script, owner))
		n.Confirmed = Build{Version: "0.2.2"}
		state := func() string { return map[bool]string{false: "base", true: "removed"}[n.isObsolete(n.Confirmed)] }
		got := ""
		n.download = func() error {
			if got += state() + ", "; n.isObsolete(n.Confirmed) {
				return nil
			}
			return c.withBase
		}
		err := n.fetch(t)
		if got += state(); got != c.want || (err == nil) != n.isObsolete(n.Confirmed) {
			t.Errorf("%s: at each download and at the end: %s, want %s; error = %v", name, got, c.want, err)
		}
	}
}

func TestKeyRotation(t *testing.T) {
	n := newNode(t, newRelease(t, script, owner))
	n.trust(t)
	if err := n.fetch(t); !errors.Is(err, ErrNoKeys) || n.downloads > 0 {
		t.Fatalf("without keys: error = %v after %d downloads", err, n.downloads)
	}
	n.trust(t, stranger, owner)
	must(t, n.fetch(t))
	if _, err := Open(n.dir, public(stranger)); !errors.Is(err, pki.ErrUntrusted) {
		t.Errorf("with the key retired: error = %v", err)
	}
	before, err := OpenIntact(n.dir)
	must(t, err)
	defer before.Close()

	n.trust(t, stranger)
	n.load(t, newRelease(t, script, owner, stranger))
	must(t, n.fetch(t))
	after, err := Open(n.dir, public(stranger))
	must(t, err)
	defer after.Close()
	a, _ := before.File.Stat()
	if b, _ := after.File.Stat(); !os.SameFile(a, b) {
		t.Error("the same program was written again")
	}
}

func TestTheCheckedFileRuns(t *testing.T) {
	n := newNode(t, newRelease(t, script, owner))
	must(t, n.fetch(t))
	p, err := Open(n.dir, public(owner))
	must(t, err)
	defer p.Close()
	n.load(t, newRelease(t, "corrected", owner))
	must(t, n.fetch(t))
	if got := n.program(); got != "corrected" {
		t.Errorf("stored program = %q, want the corrected one", got)
	}
	if out, err := exec.Command(p.Path()).Output(); string(out) != "genuine\n" {
		t.Errorf("output = %q, %v; want that of the checked program", out, err)
	}
}

func TestDamageOnDiskIsFoundAndRepaired(t *testing.T) {
	n := newNode(t, newRelease(t, script, owner))
	must(t, os.MkdirAll(filepath.Join(n.dir+".new", programFile), 0o700)) // left by a power cut
	must(t, n.fetch(t))
	for _, file := range []string{programFile, envelopeFile} {
		for _, content := range []string{"", script + "\n", strings.ToUpper(script)} {
			must(t, os.WriteFile(filepath.Join(n.dir, file), []byte(content), 0o600))
			if _, err := OpenIntact(n.dir); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s with %q: error = %v", file, content, err)
			}
			must(t, n.fetch(t))
			p, err := Open(n.dir, public(owner))
			must(t, err)
			p.Close()
		}
	}
}

func TestRecompressedLayer(t *testing.T) {
	r := newRelease(t, script, owner)
	layer := &r.Variants[runtime.GOARCH].Layer
	from, err := decompress(bytes.NewReader(layer.Data))
	must(t, err)
	var plain, zipped bytes.Buffer
	zipper := gzip.NewWriter(&zipped)
	_, err = io.Copy(io.MultiWriter(&plain, zipper), from)
	must(t, errors.Join(err, zipper.Close(), from.Close()))
	for _, layer.Data = range [][]byte{plain.Bytes(), zipped.Bytes()} {
		must(t, newNode(t, r).fetch(t))
	}
}

func TestRandomDamageToAnImage(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	n := newNode(t, newRelease(t, script, owner))
	names := meta.SortedKeys(n.files)
	for range 150 {
		data := n.files[names[random.IntN(len(names))]]
		at, bit := random.IntN(len(data)), byte(1)<<random.IntN(8)
		data[at] ^= bit
		if err, got := n.fetch(t), n.program(); err == nil && got != script || err != nil && got != "" {
			t.Fatalf("error = %v, stored program = %q", err, got)
		}
		data[at] ^= bit
		must(t, os.RemoveAll(n.dir))
	}
}
