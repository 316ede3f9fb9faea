package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/containerd/internal/metered"
	"warren.io/warren/runtime/internal/layerdelta"
	"warren.io/warren/runtime/internal/nilmap"
)

// Deltas is what a Source needs to make layers from deltas.
type Deltas struct {
	// Content has the bases. It also takes each delta, under the lease of the pull, so that its download resumes.
	Content content.Store
	// Release takes content out of the lease of a pull, and frees its space now unless an image has it.
	Release func(context.Context, digest.Digest)
	// OnInvalid hears of a delta that has not given its layer.
	OnInvalid func(image string, err error)

	mu      sync.Mutex
	indexes map[digest.Digest][]publishedDelta // the last few, so that a pull that keeps failing reads its own once
}

func (d *Deltas) recall(index digest.Digest) (deltas []publishedDelta, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	deltas, ok = d.indexes[index]
	return deltas, ok
}

func (d *Deltas) remember(index digest.Digest, deltas []publishedDelta) {
	const most = 32
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.indexes) == most {
		clear(d.indexes)
	}
	nilmap.Set(&d.indexes, index, deltas)
}

// deltaFinder looks the deltas to an image up, once for all of its layers.
type deltaFinder struct {
	resolver *resolver
	image    digest.Digest

	once   sync.Once
	deltas []publishedDelta
}

// find returns the deltas in the registry. An index that cannot be read counts as empty: a mirror may have the image
// and not its deltas, and those must never keep an image from arriving.
func (x *deltaFinder) find(ctx context.Context, f fetcher, b *blob) []publishedDelta {
	x.once.Do(func() {
		repository := repositoryOf(f.ref)
		here, _ := f.source.Local.Images.List(ctx)
		if !slices.ContainsFunc(here, func(img images.Image) bool { return repositoryOf(img.Name) == repository }) {
			return // the first version of an image costs no further request
		}
		// The index can be larger than the whole budget of the layer that happens to ask for it.
		ctx := metered.With(WithoutPeers(ctx), func(int) int64 { return maxDeltaIndex })
		target, err := x.resolver.resolveBeside(ctx, repository+":"+deltaTag(x.image))
		if err != nil {
			return
		}
		var isKnown bool
		if x.deltas, isKnown = f.source.Local.Deltas.recall(target.Digest); isKnown {
			return
		}
		if index, err := readJSON[ocispec.Manifest](ctx, f, target, maxDeltaIndex); err == nil {
			x.deltas = deltasIn(index)
			f.source.Local.Deltas.remember(target.Digest, x.deltas)
			b.add(0, int(target.Size))
		}
	})
	return x.deltas
}

// bestDelta returns the smallest delta to a layer whose base is here, if it is smaller than what is missing.
func (f fetcher) bestDelta(ctx context.Context, layer ocispec.Descriptor, b *blob) (best publishedDelta, ok bool) {
	local, missing := f.source.Local, layer.Size-b.present()
	isWorthLooking := images.IsLayerType(layer.MediaType) && missing >= layerdelta.MinLayer
	if f.deltas == nil || local == nil || local.Deltas == nil || !isWorthLooking || !local.mayReuse(ctx, layer) {
		return best, false
	}
	for _, d := range f.deltas.find(ctx, f, b) {
		if d.layer != layer.Digest || d.blob.Size >= missing || ok && d.blob.Size >= best.blob.Size {
			continue
		}
		if _, err := local.Deltas.Content.Info(ctx, d.base); err == nil {
			best, ok = d, true
		}
	}
	return best, ok
}

// patch downloads a delta to a layer, and returns a reader of the layer. It returns nil if the layer has to be
// downloaded itself.
func (f fetcher) patch(ctx context.Context, layer ocispec.Descriptor, b *blob) (*patching, error) {
	delta, ok := f.bestDelta(ctx, layer, b)
	if !ok {
		return nil, nil
	}
	p := &patching{ctx: ctx, fetcher: f, layer: layer, delta: delta.blob, blob: b}
	b.setAssembled(layer.Size - b.present() - delta.blob.Size)
	received, err := p.download()
	if p.isResumed && errdefs.IsFailedPrecondition(err) { // a power cut may have spoiled the first part
		if err = p.store().Content.Abort(ctx, p.ref()); err == nil {
			received, err = p.download()
		}
	}
	// A download that gets on is worth resuming. Any other must not stand in the way of the layer.
	if err != nil && received > 0 && !errdefs.IsFailedPrecondition(err) {
		return nil, fmt.Errorf("download the delta for layer %s: %w", layer.Digest, err)
	}
	if err == nil {
		err = p.open()
	}
	if errdefs.IsFailedPrecondition(err) || errors.Is(err, layerdelta.ErrInvalid) {
		p.refuse(err)
	}
	if err != nil {
		b.setAssembled(0)
		return nil, ctx.Err()
	}
	return p, nil
}

// patching is a layer that is made from a delta.
type patching struct {
	ctx          context.Context //nolint:containedctx // that of the request, since Read has none of its own
	fetcher      fetcher
	layer, delta ocispec.Descriptor
	blob         *blob

	file       content.ReaderAt // of the delta
	result     io.ReadCloser
	isResumed  bool // an earlier try has downloaded some of the delta
	hasStarted bool
	isComplete bool
}

func (p *patching) store() *Deltas { return p.fetcher.source.Local.Deltas }
func (p *patching) ref() string    { return "delta-" + p.delta.Digest.String() }

// download stores what is missing of the delta.
func (p *patching) download() (received int64, _ error) {
	w, err := content.OpenWriter(p.ctx, p.store().Content, content.WithRef(p.ref()), content.WithDescriptor(p.delta))
	if errdefs.IsAlreadyExists(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer w.Close()
	status, err := w.Status()
	if err != nil {
		return 0, err
	}
	p.isResumed = status.Offset > 0
	if missing := p.delta.Size - status.Offset; missing > 0 {
		received, err = p.receive(w, status.Offset, missing)
	}
	if err == nil {
		err = w.Commit(p.ctx, p.delta.Size, p.delta.Digest)
	}
	if errdefs.IsAlreadyExists(err) {
		err = nil
	}
	return received, err
}

// receive writes each piece as it arrives. containerd's Copy collects a MiB first, and a power cut would lose most deltas.
func (p *patching) receive(w io.Writer, offset, size int64) (int64, error) {
	from, err := p.fetcher.Fetch(WithoutPeers(p.ctx), p.delta)
	if err != nil {
		return 0, err
	}
	defer from.Close()
	if _, err := from.(io.Seeker).Seek(offset, io.SeekStart); err != nil {
		return 0, err
	}
	return io.CopyN(io.MultiWriter(w, (*downloadCounter)(p.blob)), from, size)
}

// downloadCounter counts the bytes of a delta for the progress of its layer.
type downloadCounter blob

// Write implements io.Writer.
func (c *downloadCounter) Write(p []byte) (int, error) {
	(*blob)(c).add(0, len(p))
	return len(p), nil
}

func (p *patching) open() (err error) {
	if p.file, err = p.store().Content.ReaderAt(p.ctx, p.delta); err != nil {
		return err
	}
	if p.result, err = layerdelta.OpenLayer(p.ctx, p.store().Content, content.NewReader(p.file), p.layer); err != nil {
		_ = p.file.Close()
	}
	return err
}

// refuse gives the delta up, and reports why.
func (p *patching) refuse(cause error) {
	p.fetcher.source.Local.mayReuse(WithoutPeers(p.ctx), p.layer) // never again
	p.blob.setAssembled(0)
	p.discard()
	p.store().OnInvalid(p.fetcher.ref, cause)
}

// discard frees the space of the delta before the layer is unpacked.
func (p *patching) discard() {
	const worthCollecting = 1 << 20 // a collection writes to the disk, too
	ctx := context.WithoutCancel(p.ctx)
	_ = p.store().Content.Abort(ctx, p.ref()) // it exists only if the download was damaged
	if p.delta.Size >= worthCollecting {
		p.store().Release(ctx, p.delta.Digest)
	}
}

// Read implements io.Reader. A wrong delta fails like a damaged download, after which the whole layer is fetched.
func (p *patching) Read(buf []byte) (int, error) {
	p.hasStarted = true
	n, err := p.result.Read(buf)
	p.isComplete = errors.Is(err, io.EOF)
	if errors.Is(err, layerdelta.ErrInvalid) {
		p.refuse(err)
		err = fmt.Errorf("%w: %w", errdefs.ErrFailedPrecondition, err)
	}
	return n, err
}

// Seek implements io.Seeker, for an attempt that resumes. It has to compute the bytes that it skips.
func (p *patching) Seek(offset int64, whence int) (int64, error) {
	if p.hasStarted || whence != io.SeekStart {
		return 0, errNoRest
	}
	return io.CopyN(io.Discard, p, offset)
}

// Close implements io.Closer.
func (p *patching) Close() error {
	err := errors.Join(p.result.Close(), p.file.Close())
	if p.isComplete {
		p.discard()
	}
	return err
}
