package repair

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	bolt "go.etcd.io/bbolt"

	"warren.io/warren/runtime/host/images/standin"
)

// TestFirstStartCutShort: what a first start leaves that was killed while it made the databases is no damage, of which people are told.
func TestFirstStartCutShort(t *testing.T) {
	s := Store{Root: t.TempDir(), Namespace: "warren", End: func() error { t.Error("tasks are ended"); return nil }}
	for _, path := range []string{s.records(), s.layers()} {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if found, err := s.Databases(t.Context()); found != "" || err != nil {
		t.Errorf("%q, %v", found, err)
	}
}

// TestDamagedBeforeTheFirstImage: a node that has no content yet starts all the same.
func TestDamagedBeforeTheFirstImage(t *testing.T) {
	s := Store{Root: t.TempDir(), Namespace: "warren", Running: func() []containers.Container { return nil }}
	if err := os.MkdirAll(filepath.Dir(s.records()), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.records(), make([]byte, 16<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	if found, err := s.Databases(t.Context()); found == "" || err != nil {
		t.Errorf("%q, %v", found, err)
	}
	if found, err := s.Databases(t.Context()); found != "" || err != nil {
		t.Errorf("after that: %q, %v", found, err)
	}
}

// TestRebuildKeepsStandIns: only the lost database said which blob takes the place of a layer.
func TestRebuildKeepsStandIns(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s := Store{Root: t.TempDir(), Namespace: "warren", Running: func() []containers.Container { return nil }}
	ctx := namespaces.WithNamespace(t.Context(), s.Namespace)
	files, err := local.NewStore(s.content())
	check(err)
	add := func(mediaType string, data []byte) ocispec.Descriptor {
		d := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
		check(content.WriteBlob(ctx, files, mediaType, bytes.NewReader(data), d))
		return d
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write([]byte("archive"))
	check(w.Close())
	blob, layer := add(ocispec.MediaTypeImageLayerGzip, packed.Bytes()), digest.FromString("archive")
	config := add(ocispec.MediaTypeImageConfig, fmt.Appendf(nil, `{"rootfs":{"diff_ids":[%q]}}`, layer))
	manifest := add(ocispec.MediaTypeImageManifest, fmt.Appendf(nil, `{"config":{"mediaType":%q,"digest":%q,"size":%d},"layers":[{"digest":%q}]}`,
		config.MediaType, config.Digest, config.Size, layer))
	check(os.MkdirAll(filepath.Dir(s.records()), 0o700))
	check(os.WriteFile(s.records(), make([]byte, 16<<10), 0o600))
	_, err = s.Databases(ctx)
	check(err)
	file, err := bolt.Open(s.records(), 0o600, nil)
	check(err)
	defer file.Close()
	db := metadata.NewDB(file, files, nil)
	_, err = db.GarbageCollect(ctx)
	check(err)
	if got := standin.Of(ctx, db.ContentStore(), manifest); got[layer].Digest != blob.Digest {
		t.Errorf("stand-ins = %v, want %s", got, blob.Digest)
	}
}
