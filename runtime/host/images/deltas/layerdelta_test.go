package deltas

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"testing"

	otherGzip "github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
)

// text returns about size bytes of words, with some stretches that do not compress.
func text(seed uint64, size int) []byte {
	random := rand.New(rand.NewPCG(seed, 0))
	var b []byte
	for len(b) < size {
		b = fmt.Appendf(b, "word%x ", random.IntN(3000))
		if random.IntN(20000) == 0 {
			b = append(b, noise(random.Uint64(), 70<<10)...)
		}
	}
	return b
}

func noise(seed uint64, size int) []byte {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	b := make([]byte, size)
	_, _ = rand.NewChaCha8(key).Read(b)
	return b
}

// edited returns data with an insertion, a deletion and a replacement.
func edited(data []byte) []byte {
	n := len(data) / 4
	return slices.Concat(data[:n], []byte("a new line\n"), data[n:2*n], data[2*n+100:3*n], []byte("other"), data[3*n+5:])
}

func blobOf(data []byte) Blob {
	return Blob{Digest: digest.FromBytes(data), Size: int64(len(data)), Data: bytes.NewReader(data)}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func compressed(data []byte, newWriter func(io.Writer) io.WriteCloser) []byte {
	var b bytes.Buffer
	w := newWriter(&b)
	must(w.Write(data))
	must(0, w.Close())
	return b.Bytes()
}

func gzipAt(level int) func([]byte) []byte {
	return func(data []byte) []byte {
		return compressed(data, func(w io.Writer) io.WriteCloser { return must(gzip.NewWriterLevel(w, level)) })
	}
}

var gzipped = gzipAt(gzip.DefaultCompression)

func zstded(data []byte) []byte {
	return compressed(data, func(w io.Writer) io.WriteCloser { return must(zstd.NewWriter(w)) })
}

func encode(tb testing.TB, layer []byte, bases ...[]byte) ([]byte, error) {
	tb.Helper()
	e := must(NewEncoder(tb.TempDir()))
	defer e.Close()
	var blobs []Blob
	for _, b := range bases {
		blobs = append(blobs, blobOf(b))
	}
	r, err := e.Encode(tb.Context(), blobOf(layer), blobs)
	if err != nil {
		return nil, err
	}
	delta := must(os.ReadFile(r.File))
	if digest.FromBytes(delta) != r.Digest || int64(len(delta)) != r.Size {
		tb.Errorf("the result %+v does not describe its file", r)
	}
	return delta, nil
}

func apply(ctx context.Context, delta, base []byte) ([]byte, error) {
	d, err := Open(bytes.NewReader(delta))
	if err != nil {
		return nil, err
	}
	var layer bytes.Buffer
	err = d.Apply(ctx, &layer, bytes.NewReader(base))
	return layer.Bytes(), err
}

// checkDelta checks that a delta gives the layer from the last base, and has at most a share of its size.
func checkDelta(t *testing.T, divisor int, layer []byte, bases ...[]byte) {
	t.Helper()
	delta, err := encode(t, layer, bases...)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := apply(t.Context(), delta, bases[len(bases)-1]); err != nil || !bytes.Equal(got, layer) {
		t.Fatalf("applying gives %d bytes and %v, want the %d bytes of the layer", len(got), err, len(layer))
	}
	if len(delta) > len(layer)/divisor {
		t.Errorf("the delta has %d bytes, want at most 1/%d of %d", len(delta), divisor, len(layer))
	}
}

func TestDeltaGivesTheBytesOfAnyCompressor(t *testing.T) {
	if testing.Short() {
		t.Skip("it compresses a layer in many ways")
	}
	old := text(1, 1<<20)
	for name, compress := range map[string]func([]byte) []byte{
		"none": slices.Clone[[]byte], "Docker": gzipped, "fastest": gzipAt(gzip.BestSpeed),
		"stored": gzipAt(gzip.NoCompression), "literals": gzipAt(gzip.HuffmanOnly),
		"podman": func(data []byte) []byte {
			return compressed(data, func(w io.Writer) io.WriteCloser { return otherGzip.NewWriter(w) })
		},
		"members with headers": func(data []byte) []byte {
			return append(gzipped(data[:3]), compressed(data[3:], func(w io.Writer) io.WriteCloser {
				z := gzip.NewWriter(w)
				z.Name, z.Comment, z.Extra = "layer.tar", "made up", []byte{1, escape, 0}
				return z
			})...)
		},
		"GNU gzip": func(data []byte) []byte {
			cmd := exec.CommandContext(t.Context(), "gzip", "-9")
			cmd.Stdin = bytes.NewReader(data)
			return must(cmd.Output())
		},
	} {
		t.Run(name, func(t *testing.T) { checkDelta(t, 10, compress(edited(old)), compress(old)) })
	}
}

func TestLayerWithoutCompressionTakesAnyBase(t *testing.T) {
	old := text(1, 200<<10)
	checkDelta(t, 100, edited(old), gzipped(old))
	checkDelta(t, 100, edited(old), zstded(old))
}

func TestEncoderChoosesTheSimilarBase(t *testing.T) {
	old := text(1, 200<<10)
	checkDelta(t, 10, gzipped(edited(old)), gzipped(text(2, 200<<10)), old, zstded(old), gzipped(old))
}

func TestWindowFollowsLargeInsertionsAndDeletions(t *testing.T) {
	if testing.Short() {
		t.Skip("its layers are large")
	}
	a, b, c, gone := noise(1, 5<<20), noise(2, 1<<20), noise(3, 5<<20), noise(4, 2*maxWindow)
	checkDelta(t, 1000, slices.Concat(a, b, make([]byte, 5<<20), c), slices.Concat(gone[:maxWindow], a, gone[maxWindow:], b, c))
}

func TestNoDelta(t *testing.T) {
	old := text(1, 100<<10)
	for name, c := range map[string]struct {
		layer, base []byte
		want        error
	}{
		"zstd":              {zstded(edited(old)), zstded(old), ErrCodec},
		"garbage after it":  {append(gzipped(old), "more"...), gzipped(old), ErrCodec},
		"unrelated":         {gzipped(noise(1, 100<<10)), gzipped(old), ErrNoSaving},
		"base without gzip": {gzipped(edited(old)), old, ErrNoSaving},
		"empty base":        {noise(1, 100<<10), nil, ErrNoSaving},
	} {
		if _, err := encode(t, c.layer, c.base); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// handmade returns a delta with a header for a layer of a size.
func handmade(size int64, segments ...[]byte) []byte {
	h := Header{MediaType: MediaType, Codec: Tar, Base: digest.FromString("base"), Layer: digest.FromString("layer"), Size: size}
	return slices.Concat(must(json.Marshal(h)), []byte("\n"), slices.Concat(segments...))
}

func fields(numbers ...int) (b []byte) {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func TestBadDeltasAreRefused(t *testing.T) {
	old := text(1, 100<<10)
	base, layer := gzipped(old), gzipped(edited(old))
	good := must(encode(t, layer, base))
	bomb := zstded(make([]byte, maxSegment+1))
	for name, c := range map[string]struct{ delta, base []byte }{
		"empty":                 {nil, base},
		"an endless header":     {bytes.Repeat([]byte(" "), 1<<20), base},
		"a later codec":         {bytes.Replace(good, []byte(Tokens), []byte("later"), 1), base},
		"an unknown digest":     {bytes.ReplaceAll(good, []byte("sha256:"), []byte("md5:")), base},
		"no segments":           {good[:bytes.IndexByte(good, '\n')+1], base},
		"truncated":             {good[:len(good)-1], base},
		"garbage after it":      {append(slices.Clone(good), 0), base},
		"another base":          {good, gzipped(text(2, 200<<10))},
		"a truncated base":      {good, base[:len(base)/2]},
		"a large window":        {handmade(1<<30, fields(0, maxWindow+1, 0)), old},
		"a large frame":         {handmade(1<<30, fields(0, 0, maxFrame+1)), old},
		"a large part":          {handmade(1<<30, fields(0, 0, len(bomb)), bomb), old},
		"more than the layer":   {handmade(1<<20, bytes.Repeat(fields(0, minSegment, 0), 1000)), old},
		"many small segments":   {handmade(1<<30, bytes.Repeat(fields(0, 1, 0), 1000)), old},
		"a window past the end": {handmade(1<<20, fields(1<<62, 1, 0)), old},
	} {
		got, err := apply(t.Context(), c.delta, c.base)
		if !errors.Is(err, ErrInvalid) || len(got) > 1<<20 {
			t.Errorf("%s: got %d bytes and %v, want ErrInvalid", name, len(got), err)
		}
	}
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestFaultsOfTheNodeAreNotBlamedOnTheDelta(t *testing.T) {
	old := text(1, 100<<10)
	base := gzipped(old)
	delta := must(encode(t, gzipped(edited(old)), base))
	err := must(Open(bytes.NewReader(delta))).Apply(t.Context(), fullDisk{}, bytes.NewReader(base))
	if !errors.Is(err, syscall.ENOSPC) || errors.Is(err, ErrInvalid) {
		t.Errorf("with a full disk: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := apply(ctx, delta, base); !errors.Is(err, context.Canceled) || errors.Is(err, ErrInvalid) {
		t.Errorf("after the caller has given up: %v", err)
	}
}

// TestMemoryDoesNotGrowWithTheLayer counts all allocations, so the bound holds however lazy the collector is.
func TestMemoryDoesNotGrowWithTheLayer(t *testing.T) {
	size := int64(1 << 30)
	if testing.Short() {
		size = 128 << 20
	}
	segments := int(size / maxSegment)
	piece := noise(1, maxSegment)
	member := gzipAt(gzip.BestSpeed)(piece)
	var base []io.Reader
	for range segments + maxWindow/maxSegment {
		base = append(base, bytes.NewReader(member))
	}
	frame := must(zstd.NewWriter(nil, zstd.WithEncoderDictRaw(0, piece), zstd.WithEncoderLevel(zstd.SpeedBestCompression))).EncodeAll(piece, nil)
	d := must(Open(bytes.NewReader(handmade(size, bytes.Repeat(append(fields(maxSegment, maxWindow, len(frame)), frame...), segments)))))
	sum := digest.Canonical.Digester()
	for range segments {
		must(sum.Hash().Write(piece))
	}
	d.Layer = sum.Digest()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := d.Apply(t.Context(), io.Discard, io.MultiReader(base...)); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	allocated := after.TotalAlloc - before.TotalAlloc
	t.Logf("applying a delta to %d MiB allocates %d MiB", size>>20, allocated>>20)
	if allocated > 64<<20 {
		t.Errorf("that is more than 64 MiB")
	}
}

// FuzzApply checks that any delta either is refused or gives the layer that it names.
func FuzzApply(f *testing.F) {
	old := text(1, 20<<10)
	base := gzipped(old)
	random := rand.New(rand.NewPCG(1, 1))
	for _, layer := range [][]byte{gzipped(edited(old)), edited(old)} {
		good := must(encode(f, layer, base))
		f.Add(good)
		for range 60 {
			f.Add(damaged(random, good))
		}
	}
	f.Fuzz(func(t *testing.T, delta []byte) {
		d, err := Open(bytes.NewReader(delta))
		if err != nil || d.Size > 1<<20 {
			return
		}
		layer, err := apply(t.Context(), delta, base)
		isRight := err == nil && d.Layer.Algorithm().FromBytes(layer) == d.Layer
		if !isRight && !errors.Is(err, ErrInvalid) || int64(len(layer)) > d.Size {
			t.Errorf("got %d bytes and %v", len(layer), err)
		}
	})
}

func damaged(random *rand.Rand, data []byte) []byte {
	data = slices.Clone(data)
	at := random.IntN(len(data))
	if random.IntN(4) == 0 {
		return data[:at]
	}
	data[at] ^= 1 << random.IntN(8)
	return data
}

// FuzzTokens compares our reader of gzip with that of the standard library, and feeds our writer anything.
func FuzzTokens(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 1))
	for size := range 300 {
		file := gzipAt(size%11 - 1)(append(text(uint64(size), size*3), make([]byte, size*2)...))
		var tokens bytes.Buffer
		must(0, Tokens.expand(&tokens, bytes.NewReader(file)))
		f.Add(file, tokens.Bytes())
		f.Add(damaged(random, file), damaged(random, tokens.Bytes()))
	}
	f.Fuzz(func(t *testing.T, file, anyTokens []byte) {
		_ = Tokens.pack(io.Discard, bytes.NewReader(anyTokens))
		var tokens, again bytes.Buffer
		ours := Tokens.expand(&tokens, bytes.NewReader(file))
		want, err := gunzip(file)
		if err != nil {
			return
		}
		if err := errors.Join(ours, Tokens.pack(&again, &tokens)); err != nil {
			t.Fatalf("the library reads the file, and we do not: %v", err)
		}
		if got, err := gunzip(again.Bytes()); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the file has other content after the round trip: %v", err)
		}
	})
}

func gunzip(file []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func TestArchiveDeltaAppliesToABaseInAnyCompression(t *testing.T) {
	old := text(1, 1<<20)
	archive := edited(old)
	forms := map[string]func([]byte) []byte{"none": slices.Clone[[]byte], "gzip": gzipped, "zstd": zstded}
	e := must(NewEncoder(t.TempDir()))
	defer e.Close()
	for published, compress := range forms {
		r := must(e.EncodeArchive(t.Context(), blobOf(compress(archive)), []Blob{blobOf(gzipped(noise(1, 1<<16))), blobOf(compress(old))}))
		want := Header{MediaType, Tar, digest.FromBytes(old), digest.FromBytes(archive), int64(len(archive))}
		if r.Header != want || r.Size > 10<<10 {
			t.Errorf("%s: the delta is %+v, want a small one with %+v", published, r, want)
		}
		for held, compress := range forms {
			if got, err := apply(t.Context(), must(os.ReadFile(r.File)), compress(old)); err != nil || !bytes.Equal(got, archive) {
				t.Errorf("%s, applied to %s: %d bytes and %v", published, held, len(got), err)
			}
		}
	}
	// The measure is the download of the blob, which is much smaller than the archive.
	if _, err := e.EncodeArchive(t.Context(), blobOf(gzipped(text(2, 1<<20))), []Blob{blobOf(old)}); !errors.Is(err, ErrNoSaving) {
		t.Errorf("a delta to another text: %v", err)
	}
}
