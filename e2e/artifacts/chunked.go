package artifacts

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"

	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// chunkedLayer is a layer of the form zstd:chunked.
type chunkedLayer struct {
	ggcr.Layer
	archive []byte
}

// DiffID implements ggcr.Layer.
func (l chunkedLayer) DiffID() (ggcr.Hash, error) {
	sum := sha256.Sum256(l.archive)
	return ggcr.Hash{Algorithm: "sha256", Hex: hex.EncodeToString(sum[:])}, nil
}

// ChunkedImage returns the demo image with one more layer, of the form zstd:chunked, with the files of a user.
func ChunkedImage(t testing.TB, owner string, files [][]byte) ggcr.Image {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for i, data := range files {
		if err := w.WriteHeader(&tar.Header{Name: fmt.Sprintf("srv/%d/file-%d", i%20, i), Mode: 0o644, Uname: owner, Size: int64(len(data)),
			ModTime: time.Unix(int64(len(data)), 0)}); err != nil {
			t.Fatal(err)
		}
		_, _ = w.Write(data)
	}
	_ = w.Close()
	data, annotations, err := registrytest.Chunked(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	img, err := mutate.Append(HelloImage(t), mutate.Addendum{Annotations: annotations,
		Layer: chunkedLayer{static.NewLayer(data, "application/vnd.oci.image.layer.v1.tar+zstd"), b.Bytes()}})
	if err != nil {
		t.Fatal(err)
	}
	return img
}
