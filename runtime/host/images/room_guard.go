package images

import (
	"context"
	"errors"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Guard returns a client of the same containerd that can neither write nor unpack more than the disk has room for.
// It writes to cs, and unpacks with diffs.
func (d imageDisk) Guard(c *client.Client, cs content.Store, diffs client.DiffService, snapshotter string) *client.Client {
	guarded, _ := client.New("", client.WithServices( // it fails only without services
		client.WithContentStore(guardedContent{cs, d}),
		client.WithDiffService(guardedDiffer{diffs, d}),
		client.WithSnapshotters(map[string]snapshots.Snapshotter{snapshotter: c.SnapshotService(snapshotter)}),
		client.WithImageStore(c.ImageService()),
		client.WithContainerStore(c.ContainerService()),
		client.WithLeasesService(c.LeasesService()),
		client.WithNamespaceService(c.NamespaceService()),
		client.WithIntrospectionService(c.IntrospectionService()),
	))
	return guarded
}

// smallBlob is the size of a blob that is always written. Manifests and configurations say how large an image is.
const smallBlob = 64 << 10

type guardedContent struct {
	content.Store
	disk imageDisk
}

// Writer implements content.Ingester. A blob of a known size is refused before its first byte.
func (s guardedContent) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	var o content.WriterOpts
	for _, opt := range opts {
		if err := opt(&o); err != nil {
			return nil, err
		}
	}
	inner, err := s.Store.Writer(ctx, opts...)
	if err != nil {
		return nil, err
	}
	status, err := inner.Status()
	w := &guardedWriter{Writer: inner, disk: s.disk.For(ctx), size: o.Desc.Size, offset: status.Offset}
	if err == nil {
		err = w.claim(0)
	}
	if err != nil {
		return nil, errors.Join(err, inner.Close())
	}
	return w, nil
}

type guardedWriter struct {
	content.Writer
	disk         imageDisk
	size, offset int64 // size is 0 if it is not known
}

// claim makes sure that the rest of the blob fits, which has at least so many bytes.
func (w *guardedWriter) claim(next int) error {
	rest := max(w.size-w.offset, int64(next))
	if rest == 0 || w.offset+rest <= smallBlob {
		return nil
	}
	return w.disk.Claim(diskSize{Bytes: rest})
}

// Write implements io.Writer.
func (w *guardedWriter) Write(p []byte) (int, error) {
	if err := w.claim(len(p)); err != nil {
		return 0, err
	}
	n, err := w.Writer.Write(p)
	w.offset += int64(n)
	return n, err
}

// Truncate implements content.Writer.
func (w *guardedWriter) Truncate(size int64) error {
	w.offset = size
	return w.Writer.Truncate(size)
}

// unpackInterval is how often the disk is measured while a layer is unpacked. The kernel does not announce its level.
const unpackInterval = 5 * time.Millisecond

// unpackError is the error of a layer that could not be unpacked.
type unpackError struct{ error }

// Unwrap returns the cause.
func (e unpackError) Unwrap() error { return e.error }

type guardedDiffer struct {
	client.DiffService
	disk imageDisk
}

// Apply implements diff.Applier. No image says how large its layers are once they are unpacked.
func (d guardedDiffer) Apply(ctx context.Context, layer ocispec.Descriptor, to []mount.Mount, opts ...diff.ApplyOpt) (ocispec.Descriptor, error) {
	d.disk = d.disk.For(ctx)
	if err := d.disk.Claim(diskSize{Bytes: layer.Size}); err != nil {
		return ocispec.Descriptor{}, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go d.watch(ctx, cancel)
	applied, err := d.DiffService.Apply(ctx, layer, to, opts...)
	switch {
	case err == nil: // the last files may have come after the last look
		return applied, d.disk.Claim(diskSize{})
	case ctx.Err() != nil:
		return applied, context.Cause(ctx)
	}
	return applied, unpackError{err}
}

// watch does not wait for the pool to give room back, since the files keep coming meanwhile.
func (d guardedDiffer) watch(ctx context.Context, stop context.CancelCauseFunc) {
	tick := time.NewTicker(unpackInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if err := d.disk.Check(diskSize{}); err != nil {
			stop(err)
		}
	}
}
