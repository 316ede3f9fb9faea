package registry

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// files are the contents of a layer, by name.
type files map[string][]byte

// chunkedBlob is a layer on a registry, which may cut connections.
type chunkedBlob struct {
	ocispec.Descriptor
	data     []byte
	requests int
	sent     int64
	cut      *rand.Rand
}

func (f files) layer(t testing.TB) *chunkedBlob {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(f[name])), ModTime: time.Unix(int64(len(f[name])), 0)}); err != nil {
			t.Fatal(err)
		}
		_, _ = w.Write(f[name])
	}
	_ = w.Close()
	data, annotations, err := registrytest.Chunked(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return &chunkedBlob{Descriptor: ocispec.Descriptor{Size: int64(len(data)), Annotations: annotations}, data: data}
}

var errCut = errors.New("connection reset")

type rangeAnswer struct {
	*chunkedBlob
	*bytes.Reader
}

// Read implements io.Reader.
func (a rangeAnswer) Read(p []byte) (int, error) {
	if a.cut != nil && a.cut.IntN(20) == 0 {
		return 0, errCut
	}
	n, err := a.Reader.Read(p)
	a.sent += int64(n)
	return n, err
}

// Close implements io.Closer.
func (rangeAnswer) Close() error { return nil }

func (b *chunkedBlob) part(start, end int64) (io.ReadCloser, error) {
	b.requests++
	return rangeAnswer{b, bytes.NewReader(b.data[start:end])}, nil
}

// Close implements io.Closer.
func (b *chunkedBlob) Close() error { return nil }

func (b *chunkedBlob) here() tocLayer {
	return tocLayer{b.Descriptor, func() (chunkedContent, error) { return rangeAnswer{b, bytes.NewReader(b.data)}, nil }}
}

// read reads a layer where others are here.
func (b *chunkedBlob) read(others ...*chunkedBlob) *chunkedReader {
	var all []tocLayer
	for _, o := range others {
		all = append(all, o.here())
	}
	return &chunkedReader{Layer: b.Descriptor, Whole: rangeAnswer{b, bytes.NewReader(b.data)}, Part: b.part, Others: slices.Values(all), OnReuse: func() {}, Tail: &chunkedTail{}}
}

func noise(r *rand.Rand, size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// app returns the files of a typical image: many small ones, some large.
func app(r *rand.Rand, n int) files {
	f := files{}
	for i := range n {
		size := r.IntN(8 << 10)
		switch i % 50 {
		case 0:
			size = 0
		case 1:
			size = r.IntN(400 << 10)
		}
		f[fmt.Sprintf("app/%d/%d.js", i%20, i)] = noise(r, size)
	}
	return f
}

// TestOneChangedFile costs little more than the file and the table of contents.
func TestOneChangedFile(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	f := app(r, 600)
	old := f.layer(t)
	f["app/7/7.js"] = noise(r, 300<<10)
	b := f.layer(t)
	in := b.read(old)
	got, err := io.ReadAll(in)
	if err != nil || !bytes.Equal(got, b.data) {
		t.Fatalf("%d bytes of %d, %v", len(got), len(b.data), err)
	}
	t.Logf("%d of %d bytes in %d requests", b.sent, len(b.data), b.requests)
	if b.sent > 13*300<<10/10 || b.requests > 3 || in.Received() != int(b.sent) {
		t.Errorf("%d bytes of %d in %d requests, %d counted", b.sent, len(b.data), b.requests, in.Received())
	}
}

// TestRandomLayers are read as they are, whatever other layers have, however connections break, and wherever the reader goes on.
func TestRandomLayers(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 2))
		f := app(r, 1+r.IntN(100))
		others := []*chunkedBlob{f.layer(t), app(r, r.IntN(30)).layer(t)}
		for _, name := range slices.Sorted(maps.Keys(f)) {
			switch r.IntN(10) {
			case 0:
				delete(f, name)
			case 1:
				f[name+"x"] = f[name]
			case 2:
				f[name] = noise(r, r.IntN(100<<10))
			}
		}
		b := f.layer(t)
		b.cut = r
		tail, got := &chunkedTail{}, make([]byte, 0, len(b.data))
		in := b.read(others...)
		for in.Tail = tail; len(got) < len(b.data); {
			n, err := in.Read(got[len(got):min(cap(got), len(got)+1+r.IntN(100<<10))])
			got = got[:len(got)+n]
			if err == nil && r.IntN(30) > 0 {
				continue
			}
			if err != nil && !errors.Is(err, errCut) && !errors.Is(err, io.EOF) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if r.IntN(2) == 0 {
				in = b.read(others...)
				in.Tail = tail
			}
			got = got[:r.IntN(len(got)+1)]
			if at, err := in.Seek(int64(len(got)), io.SeekStart); at != int64(len(got)) || err != nil {
				t.Fatalf("seed %d: at %d, %v", seed, at, err)
			}
		}
		if !bytes.Equal(got, b.data) {
			t.Fatalf("seed %d: wrong content", seed)
		}
	}
}

// TestNoRanges: a registry that sends all or nothing.
func TestNoRanges(t *testing.T) {
	f := app(rand.New(rand.NewPCG(3, 3)), 50)
	b := f.layer(t)
	in := b.read(b)
	in.Part = func(int64, int64) (io.ReadCloser, error) { return nil, errNoRanges }
	if got, err := io.ReadAll(in); err != nil || !bytes.Equal(got, b.data) {
		t.Errorf("%d bytes of %d, %v", len(got), len(b.data), err)
	}
}

// FuzzTOC: a table of contents is refused, or covers the layer without gaps.
func FuzzTOC(f *testing.F) {
	b := app(rand.New(rand.NewPCG(4, 4)), 60).layer(f)
	at, _ := positionOf(b.Descriptor)
	d, _ := zstd.NewReader(nil)
	plain, err := d.DecodeAll(b.data[at.offset:at.offset+at.length], nil)
	if err != nil {
		f.Fatal(err)
	}
	for _, seed := range []string{`{}`, `{"entries":[]}`, `{"entries":[{"type":"chunk"}]}`, `{"entries":{`, `{"entries":[{"type":"reg","offset":-1}]}`,
		`{"entries":[{"type":"reg","offset":5,"digest":"a","endOffset":9223372036854775807}]}`} {
		f.Add([]byte(seed))
	}
	r := rand.New(rand.NewPCG(5, 5))
	for range 200 {
		bad := bytes.Clone(plain)
		for range 1 + r.IntN(3) {
			bad[r.IntN(len(bad))] = "0123456789\"{}[],:-"[r.IntN(18)]
		}
		f.Add(bad)
	}
	e, _ := zstd.NewWriter(nil)
	f.Fuzz(func(t *testing.T, plain []byte) {
		at := tocPosition{offset: at.offset, plain: int64(len(plain))}
		pieces, err := readTOC(e.EncodeAll(plain, nil), at)
		if err != nil {
			return
		}
		sum := int64(0)
		for _, p := range pieces {
			if p.length <= 0 {
				t.Fatalf("%+v", p)
			}
			sum += p.length
		}
		if sum != at.end() {
			t.Errorf("%d bytes, want %d", sum, at.end())
		}
	})
}

// TestLayersOfSkopeo are those of two images with one changed file of 40,000 bytes, compressed by skopeo 1.22.
func TestLayersOfSkopeo(t *testing.T) {
	read := func(name string) *chunkedBlob {
		b, text := &chunkedBlob{}, []byte(nil)
		var err error
		if b.data, err = os.ReadFile("testdata/" + name + ".layer"); err == nil {
			text, err = os.ReadFile("testdata/" + name + ".json")
		}
		if err == nil {
			err = json.Unmarshal(text, &b.Descriptor)
		}
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	b := read("new")
	got, err := io.ReadAll(b.read(read("old")))
	if err != nil || !bytes.Equal(got, b.data) {
		t.Fatalf("%d bytes of %d, %v", len(got), len(b.data), err)
	}
	at, _ := positionOf(b.Descriptor)
	if files := b.sent - (b.Size - at.end()); files > 42_000 || b.requests != 2 {
		t.Errorf("%d bytes of files came in %d requests, and %d of their table", files, b.requests, b.sent-files)
	}
	t.Logf("%d of %d bytes in %d requests, the table is %d", b.sent, b.Size, b.requests, b.Size-at.end())
}
