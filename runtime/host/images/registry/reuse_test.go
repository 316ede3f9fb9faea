package registry

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// contents is a registry, or what a node has, by digest.
type contents map[digest.Digest][]byte

func (c contents) add(mediaType string, data []byte, annotations map[string]string) ocispec.Descriptor {
	d := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data)), Annotations: annotations}
	c[d.Digest] = data
	return d
}

// ServeHTTP implements http.Handler.
func (c contents) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = w.Write(c[digest.Digest(r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:])])
}

type opened struct{ *bytes.Reader }

// Close implements io.Closer.
func (opened) Close() error { return nil }

// ReaderAt implements content.Provider.
func (c contents) ReaderAt(_ context.Context, d ocispec.Descriptor) (content.ReaderAt, error) {
	if data, ok := c[d.Digest]; ok {
		return opened{bytes.NewReader(data)}, nil
	}
	return nil, errdefs.ErrNotFound
}

// named has one image.
type named struct {
	images.Store
	image images.Image
}

// List implements images.Store.
func (n named) List(context.Context, ...string) ([]images.Image, error) {
	return []images.Image{n.image}, nil
}

func chunkedLayer(t *testing.T, owner string, changed byte) ([]byte, map[string]string) {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for i := range 100 {
		data := bytes.Repeat([]byte(digest.FromString(fmt.Sprint(i))), 100)
		if i == 50 {
			data[0] = changed
		}
		if err := w.WriteHeader(&tar.Header{Name: fmt.Sprint(i), Mode: 0o644, Size: int64(len(data)), Uname: owner, ModTime: time.Unix(1, 0)}); err != nil {
			t.Fatal(err)
		}
		_, _ = w.Write(data)
	}
	_ = w.Close()
	data, annotations, err := registrytest.Chunked(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return data, annotations
}

// TestReuse fetches a layer of which most is here. The table of contents does not tell everything, such as names of users: then the layer is wrong, and
// fetched whole from then on.
func TestReuse(t *testing.T) {
	const layerType = ocispec.MediaTypeImageLayerZstd
	here, there := contents{}, contents{}
	old, annotations := chunkedLayer(t, "ann", '1')
	manifest, err := json.Marshal(ocispec.Manifest{Config: here.add(ocispec.MediaTypeImageConfig, []byte("{}"), nil),
		Layers: []ocispec.Descriptor{here.add(layerType, old, annotations)}})
	if err != nil {
		t.Fatal(err)
	}
	count := registrytest.New(there)
	server := httptest.NewServer(count)
	defer server.Close()
	s := newSource(t, Config{})
	s.Local = &Local{Content: here, Images: named{image: images.Image{Name: "app:1", Target: here.add(ocispec.MediaTypeImageManifest, manifest, nil)}}}
	pull := s.Begin("app")
	defer pull.End()
	from, err := s.Resolver().Fetcher(t.Context(), strings.TrimPrefix(server.URL, "http://")+"/app:2")
	if err != nil {
		t.Fatal(err)
	}
	fetch := func(ctx context.Context, d ocispec.Descriptor) (right bool, asked int64) {
		before := len(count.Gets(""))
		pull.Need(d, func() int64 { return 0 })
		r, err := from.Fetch(ctx, d)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		got, err := io.ReadAll(r)
		if err != nil || int64(len(got)) != d.Size {
			t.Fatalf("%d bytes of %d, %v", len(got), d.Size, err)
		}
		for _, g := range count.Gets("")[before:] {
			start, end := int64(0), d.Size-1
			_, _ = fmt.Sscanf(g.Range, "bytes=%d-%d", &start, &end)
			asked += end - start + 1
		}
		return digest.FromBytes(got) == d.Digest, asked
	}
	next, annotations := chunkedLayer(t, "ann", '2')
	d := there.add(layerType, next, annotations)
	if right, asked := fetch(t.Context(), d); !right || asked > d.Size/2 || !pull.Shared(d) {
		t.Errorf("right: %v, %d bytes of %d", right, asked, d.Size)
	}
	other, annotations := chunkedLayer(t, "anm", '2')
	d = there.add(layerType, other, annotations)
	if right, _ := fetch(t.Context(), d); right || !pull.Shared(d) {
		t.Errorf("right: %v, shared: %v; nobody can know the users", right, pull.Shared(d))
	}
	for _, ctx := range []context.Context{WithoutPeers(t.Context()), t.Context()} {
		if right, asked := fetch(ctx, d); !right || asked != d.Size {
			t.Errorf("right: %v, %d bytes of %d", right, asked, d.Size)
		}
	}
}
