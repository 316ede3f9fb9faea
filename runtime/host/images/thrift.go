package images

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// WithoutSourceLabels returns a content store that notes the registry only on manifests and indexes. containerd would
// spend a commit on that for each layer, for the sake of pushes to other registries, which a node never makes.
func WithoutSourceLabels(s content.Store) content.Store { return unlabelled{s} }

type unlabelled struct{ content.Store }

// Update implements content.Manager.
func (s unlabelled) Update(ctx context.Context, info content.Info, fields ...string) (content.Info, error) {
	if len(fields) == 1 && strings.HasPrefix(fields[0], "labels."+labels.LabelDistributionSource) {
		if stored, err := s.Info(ctx, info.Digest); err != nil || !refersToContent(stored) {
			return stored, err
		}
	}
	return s.Store.Update(ctx, info, fields...)
}

func refersToContent(info content.Info) bool {
	for label := range info.Labels {
		if strings.HasPrefix(label, "containerd.io/gc.ref.content") {
			return true
		}
	}
	return false
}

// importStore is the content store of one import. It does not write what containerd would sync only to delete it
// again: blobs that are here already, like the base layers of a new version, and the archive's list of images.
type importStore struct {
	content.Store
	index bytes.Buffer
}

// maxIndexInMemory is enough for thousands of images.
const maxIndexInMemory = 1 << 20

// readIndex returns the list of images. For an archive in Docker's old format, the importer has stored its own.
func (s *importStore) readIndex(ctx context.Context, d ocispec.Descriptor) (index ocispec.Index, err error) {
	data := s.index.Bytes()
	if digest.FromBytes(data) != d.Digest {
		if data, err = content.ReadBlob(ctx, s, d); err != nil {
			return index, err
		}
	}
	err = json.Unmarshal(data, &index)
	return index, err
}

// Writer implements content.Ingester. The importer names each writer after the file in the archive.
func (s *importStore) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	var o content.WriterOpts
	for _, opt := range opts {
		if err := opt(&o); err != nil {
			return nil, err
		}
	}
	if o.Ref == "tar-"+ocispec.ImageIndexFile && o.Desc.Size <= maxIndexInMemory {
		s.index.Reset()
		return diverted{&s.index}, nil
	}
	sum, isBlob := strings.CutPrefix(o.Ref, "tar-blobs/sha256/")
	d := ocispec.Descriptor{Digest: digest.NewDigestFromEncoded(digest.SHA256, sum), Size: o.Desc.Size}
	if !isBlob || !s.has(ctx, d) {
		return s.Store.Writer(ctx, opts...)
	}
	w, err := s.Store.Writer(ctx, content.WithRef(o.Ref), content.WithDescriptor(d)) // adds the blob to the lease
	if errdefs.IsAlreadyExists(err) {
		return diverted{io.Discard}, nil
	}
	return w, err
}

func (s *importStore) has(ctx context.Context, d ocispec.Descriptor) bool {
	r, err := s.ReaderAt(ctx, d)
	if err != nil {
		return false
	}
	defer r.Close()
	return r.Size() == d.Size
}

// diverted takes a blob that is not stored. The importer computes its digest itself.
type diverted struct{ io.Writer }

// Close implements content.Writer.
func (diverted) Close() error { return nil }

// Digest implements content.Writer.
func (diverted) Digest() digest.Digest { return "" }

// Commit implements content.Writer.
func (diverted) Commit(context.Context, int64, digest.Digest, ...content.Opt) error { return nil }

// Status implements content.Writer.
func (diverted) Status() (content.Status, error) { return content.Status{}, nil }

// Truncate implements content.Writer.
func (diverted) Truncate(int64) error { return nil }
