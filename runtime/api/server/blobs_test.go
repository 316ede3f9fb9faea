package server

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// exactImport accepts only one archive.
type exactImport struct {
	host.Images
	want []byte
}

func (i exactImport) ImportImage(_ context.Context, r io.Reader, _ host.ImportOptions) ([]host.Image, error) {
	got, err := io.ReadAll(r)
	if err == nil && !bytes.Equal(got, i.want) {
		err = errors.New("the archive differs from the one that was sent")
	}
	return nil, err
}

type resumable struct{ *bytes.Reader }

func (r resumable) Whole() *io.SectionReader { return io.NewSectionReader(r, 0, r.Size()) }
func (resumable) Reached(int64)              {}

func TestArchiveArrivesAsItWasSent(t *testing.T) {
	layer := bytes.Repeat([]byte("layer"), 100_000)
	sum := digest.FromBytes(layer)
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	_ = w.WriteHeader(&tar.Header{Name: "blobs/sha256/" + sum.Encoded(), Size: int64(len(layer))})
	if _, err := w.Write(layer); errors.Join(err, w.Close()) != nil {
		t.Fatalf("cannot write the archive: %v", err)
	}
	for name, x := range map[string]struct{ stored, begun []byte }{
		"new":                {},
		"stored":             {stored: layer},
		"begun":              {begun: bytes.Clone(layer[:1000])},
		"stored but damaged": {stored: make([]byte, len(layer))},
		"begun but damaged":  {begun: make([]byte, 1000)},
	} {
		blobs := fake.NewRegistry()
		blobs.Uploads[sum.String()] = x.begun
		if x.stored != nil {
			blobs.Blobs[sum.String()] = x.stored
		}
		c := newCluster(t, func(cfg *Config) {
			cfg.Hosts = fake.API{Registry: blobs, Images: exactImport{want: archive.Bytes()}}
		})
		file := resumable{bytes.NewReader(archive.Bytes())}
		if _, err := c.dial(t).Host.ImportImage(t.Context(), file, host.ImportOptions{}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
