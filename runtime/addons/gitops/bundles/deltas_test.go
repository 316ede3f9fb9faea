package bundles

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/host/images/deltas"
)

// layerStore has layers, and counts the archives that it has read to their end.
type layerStore struct {
	host.ContentStore
	layers   *fake.Registry
	imported int
}

func (s *layerStore) MissingContent(_ context.Context, digests []string) ([]string, error) {
	return slices.DeleteFunc(digests, func(d string) bool { return s.layers.Blobs[d] != nil }), nil
}

func (s *layerStore) ApplyDelta(ctx context.Context, delta io.Reader, layer string, size int64) error {
	return s.layers.ApplyDelta(ctx, delta, layer, size)
}

func (s *layerStore) ImportAllPlatforms(_ context.Context, r io.Reader) ([]host.Image, error) {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return nil, err
	}
	s.imported++
	return nil, nil
}

func (*layerStore) ImageContents(context.Context, []string) ([]host.ImageContent, error) {
	return nil, host.ErrNotReady
}

// deltaBundle returns a bundle with a service, and the delta between two layers.
func (x *site) deltaBundle(base, layer []byte) []byte {
	x.t.Helper()
	must := func(err error) {
		if err != nil {
			x.t.Fatal(err)
		}
	}
	blob := func(data []byte) deltas.Blob {
		return deltas.Blob{Digest: digest.FromBytes(data), Size: int64(len(data)), Data: bytes.NewReader(data)}
	}
	encoder, err := deltas.NewEncoder(x.t.TempDir())
	must(err)
	defer encoder.Close()
	result, err := encoder.Encode(x.t.Context(), blob(layer), []deltas.Blob{blob(base)})
	must(err)
	delta, err := os.ReadFile(result.File)
	must(err)

	name, h := bundle.Blobs+result.Digest.Encoded(), result.Header
	index := bundle.Index{Name: "site", Number: 1, Made: time.Now(),
		Deltas: []bundle.Delta{{File: name, Base: h.Base.String(), Layer: h.Layer.String(), Size: h.Size}}}
	manifest := bundle.Manifests + "a.yaml"
	files := map[string][]byte{manifest: []byte(serviceText("web", "web:2")), bundle.Images: []byte("{}"), name: delta}
	for _, n := range []string{manifest, bundle.Images, name} {
		index.Files = append(index.Files, bundle.File{Name: n, Size: int64(len(files[n])), SHA256: digest.FromBytes(files[n]).Encoded()})
	}
	var out bytes.Buffer
	must(bundle.Write(&out, index, x.key, func(f bundle.File) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files[f.Name])), nil
	}))
	return out.Bytes()
}

func TestBundleWithDelta(t *testing.T) {
	base := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(base)
	layer := slices.Concat(base, []byte("one more line"))
	baseSum, layerSum := digest.FromBytes(base).String(), digest.FromBytes(layer).String()
	for name, c := range map[string]struct {
		has     map[string][]byte
		damaged bool
		refusal string
	}{
		"the base is there":   {has: map[string][]byte{baseSum: base}},
		"the layer is there":  {has: map[string][]byte{layerSum: layer}},
		"the base is gone":    {has: map[string][]byte{}, refusal: "does not have it any more" + tryWithoutDeltas},
		"the base is damaged": {has: map[string][]byte{baseSum: make([]byte, len(base))}, refusal: tryWithoutDeltas},
		"the file is damaged": {has: map[string][]byte{baseSum: base}, damaged: true, refusal: bundle.ErrModified.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			x, images := newSite(t), &layerStore{layers: &fake.Registry{Blobs: c.has}}
			x.applier.Images = func() (host.ContentStore, error) { return images, nil }
			x.file = x.deltaBundle(base, layer)
			if c.damaged {
				x.file[bytes.Index(x.file, []byte(deltas.MediaType))]++
			}
			_, err := x.again()
			if c.refusal == "" {
				if err != nil || !bytes.Equal(c.has[layerSum], layer) {
					t.Fatalf("the node lacks the layer: %v", err)
				}
				x.has(1, v1.SourceApplied, "web=web:2")
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.refusal) || errors.Is(err, bundle.ErrModified) != c.damaged || images.imported > 0 {
				t.Fatalf("error = %v after %d imports, want %q", err, images.imported, c.refusal)
			}
			x.has(0, "Refused")
		})
	}
}
