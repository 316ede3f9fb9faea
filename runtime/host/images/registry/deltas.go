package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/standin"
)

// Deltas is what a Source needs to make layers from deltas.
type Deltas struct {
	// Content has the bases. It also takes each delta, under the lease of the pull, so that its download resumes.
	Content content.Store
	// Release takes content out of the lease of a pull, and frees its space now unless an image has it.
	Release func(context.Context, digest.Digest)
	// FindLayer returns a blob with a diff ID, in any compression.
	FindLayer func(ctx context.Context, diffID digest.Digest) (ocispec.Descriptor, error)

	mu       sync.Mutex
	indexes  map[digest.Digest]deltaList // the last few, so that a pull that keeps failing reads its own once
	refusals map[digest.Digest]error     // by layer: why its delta is not tried again
}

func (d *Deltas) recall(index digest.Digest) (list deltaList, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	list, ok = d.indexes[index]
	return list, ok
}

func (d *Deltas) remember(index digest.Digest, list deltaList) {
	const most = 32
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.indexes) == most {
		clear(d.indexes)
	}
	meta.SetEntry(&d.indexes, index, list)
}

func (d *Deltas) refusal(layer digest.Digest) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.refusals[layer]
}

func (d *Deltas) refuse(layer digest.Digest, cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	meta.SetEntry(&d.refusals, layer, cause)
}

// errHasStandIn ends the fetch of a layer that is no longer needed. The pull ignores it.
var errHasStandIn = errors.New("a delta has given the layer's archive instead of its blob")

// patch downloads a delta to a layer, and returns a reader of the layer. It returns nil if the layer has to be
// downloaded itself, and notes why. Every layer passes here before it crosses the link.
func (f fetcher) patch(ctx context.Context, layer ocispec.Descriptor, b *blob) (*patching, error) {
	if f.deltas == nil || f.source.Local == nil || f.source.Local.Deltas == nil {
		return nil, nil
	}
	delta, why := f.deltas.choose(ctx, f, layer, b)
	b.setMiss(why)
	if delta == nil {
		return nil, ctx.Err()
	}
	p := &patching{ctx: ctx, fetcher: f, layer: layer, delta: delta.blob, base: delta.baseBlob, blob: b}
	b.setAssembled(layer.Size - b.present() - delta.blob.Size)
	var broken error // a download that gets on is left to the next attempt, like that of a layer
	err := f.deltas.persist(ctx, true, func() error {
		received, err := p.downloadIntact()
		if received > 0 && isPassing(err) {
			broken, err = err, nil
		}
		if err != nil && !affords(ctx, layer.Size+delta.blob.Size) { // the layer's budget pays for each try
			return fmt.Errorf("%w: %w", errNoMoreTries, err)
		}
		return err
	})
	switch {
	case broken != nil:
		return nil, fmt.Errorf("delta for layer %s: %w: %w", layer.Digest, deltas.ErrInterrupted, broken)
	case err == nil && delta.layer == layer.Digest:
		err = p.open(layer)
		if err == nil {
			return p, nil
		}
	case err == nil:
		err = p.storeArchive(delta.layer)
		if err == nil {
			return nil, errHasStandIn
		}
	}
	if isDamage(err) {
		p.refuse(err)
	}
	b.setAssembled(0)
	b.setMiss(missAfter(err))
	return nil, ctx.Err()
}

// patching is a layer that is made from a delta.
type patching struct {
	ctx          context.Context //nolint:containedctx // that of the request, since Read has none of its own
	fetcher      fetcher
	layer, delta ocispec.Descriptor
	base         digest.Digest // of the blob here
	blob         *blob

	file       content.ReaderAt // of the delta
	result     io.ReadCloser
	isResumed  bool // an earlier try has downloaded some of the delta
	hasStarted bool
	isComplete bool
}

func (p *patching) store() *Deltas { return p.fetcher.source.Local.Deltas }
func (p *patching) ref() string    { return "delta-" + p.delta.Digest.String() }

// downloadIntact is download, but begins again if the earlier part is of no use. A power cut may have spoiled it.
func (p *patching) downloadIntact() (received int64, err error) {
	received, err = p.download()
	refusesRange := statusOf(err) == http.StatusRequestedRangeNotSatisfiable
	if p.isResumed && (errdefs.IsFailedPrecondition(err) || refusesRange) {
		if err := p.store().Content.Abort(p.ctx, p.ref()); err != nil {
			return 0, err
		}
		return p.download()
	}
	return received, err
}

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

// open begins to compute the result of the delta.
func (p *patching) open(result ocispec.Descriptor) (err error) {
	if p.file, err = p.store().Content.ReaderAt(p.ctx, p.delta); err != nil {
		return err
	}
	if p.result, err = deltas.OpenLayer(p.ctx, onlyBase{p.store().Content, p.base}, content.NewReader(p.file), result); err != nil {
		_ = p.file.Close()
	}
	return err
}

// onlyBase opens one blob, by whichever digest a delta names it. The digest of the result shows if it is the wrong one.
type onlyBase struct {
	store content.Provider
	blob  digest.Digest
}

// ReaderAt implements deltas.Store.
func (b onlyBase) ReaderAt(ctx context.Context, _ ocispec.Descriptor) (content.ReaderAt, error) {
	return b.store.ReaderAt(ctx, ocispec.Descriptor{Digest: b.blob})
}

// storeArchive applies a delta between archives, and makes the result the layer's stand-in.
func (p *patching) storeArchive(diffID digest.Digest) error {
	file, err := p.store().Content.ReaderAt(p.ctx, p.delta)
	if err != nil {
		return err
	}
	header, err := deltas.Open(content.NewReader(file))
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	if err := p.open(ocispec.Descriptor{Digest: diffID, Size: header.Size}); err != nil { // no manifest states that size
		return err
	}
	defer p.Close()
	return standin.From(p.ctx).Put(p.ctx, p.layer.Digest, p, header.Size)
}

// refuse gives the delta up until the node restarts.
func (p *patching) refuse(cause error) {
	p.store().refuse(p.layer.Digest, cause)
	p.blob.setAssembled(0)
	p.discard()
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
	p.fetcher.source.board.noteActivity() // nodes that wait for the layer must not give up
	p.isComplete = errors.Is(err, io.EOF)
	if errors.Is(err, deltas.ErrInvalid) {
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
