package deltas

import (
	"context"
	"errors"
	"io"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// OpenBlob is an open blob of a Store.
type OpenBlob interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// Store has blobs, as containerd's content store does.
type Store[B OpenBlob] interface {
	ReaderAt(context.Context, ocispec.Descriptor) (B, error)
}

// OpenLayer returns a reader of a layer, which it makes from a delta and a base in a store. Its errors, and those of
// the reader, are like those of Apply.
func OpenLayer[B OpenBlob](ctx context.Context, store Store[B], delta io.Reader, layer ocispec.Descriptor) (io.ReadCloser, error) {
	d, err := Open(delta)
	if err != nil {
		return nil, err
	}
	if d.Layer != layer.Digest || d.Size != layer.Size {
		return nil, invalidf("it is for another layer than %s", layer.Digest)
	}
	base, err := store.ReaderAt(ctx, ocispec.Descriptor{Digest: d.Base}) // an open file outlasts the removal of its image
	if err != nil {
		return nil, invalidf("open its base: %v", err)
	}
	result := produce(ctx, func(ctx context.Context, w io.Writer) error {
		return d.Apply(ctx, w, io.NewSectionReader(base, 0, base.Size()))
	})
	return layerReader{result, base}, nil
}

type layerReader struct {
	io.ReadCloser
	base io.Closer
}

// Close implements io.Closer.
func (r layerReader) Close() error { return errors.Join(r.ReadCloser.Close(), r.base.Close()) }
