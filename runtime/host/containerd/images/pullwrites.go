package images

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// A pull does some of containerd's steps ahead of it, in fewer commits. containerd still asks for each step, and the
// stores below leave out only those that are done. So what cannot be done ahead costs a commit, and is no error.

// pullNotes reach the stores in the context of a pull, since containerd's client is between the two.
type pullNotes struct {
	name string
	held sync.Map // the chain IDs of unpacked layers that the pull's lease protects
}

type pullNotesKey struct{}

func withPullNotes(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, pullNotesKey{}, &pullNotes{name: name})
}

// pullNotesOf returns nil outside of a pull.
func pullNotesOf(ctx context.Context) *pullNotes {
	notes, _ := ctx.Value(pullNotesKey{}).(*pullNotes)
	return notes
}

// holdBase adds the topmost of an image's unpacked layers to the lease of its pull. That protects all below it.
func (p *puller) holdBase(inner images.Handler) images.Handler {
	return images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		children, err := inner.Handle(ctx, d)
		if err != nil || !images.IsConfigType(d.MediaType) {
			return children, err
		}
		layers := p.client.SnapshotService(Snapshotter)
		isMissing := func(id digest.Digest) bool {
			_, err := layers.Stat(ctx, id.String())
			return err != nil
		}
		diffs, _ := images.RootFS(ctx, p.client.ContentStore(), d)
		base := slices.DeleteFunc(identity.ChainIDs(diffs), isMissing)
		if len(base) == 0 {
			return children, nil
		}
		notes, top := pullNotesOf(ctx), base[len(base)-1]
		resource := leases.Resource{Type: "snapshots/" + Snapshotter, ID: top.String()}
		isLeased := p.client.LeasesService().AddResource(ctx, pullLease(notes.name), resource) == nil
		if isLeased && !isMissing(top) { // it may have been collected just before
			for _, id := range base {
				notes.held.Store(id.String(), true)
			}
		}
		return children, nil
	})
}

// SkipHeldLayers returns a snapshotter that does not add a layer to the lease of a pull that already protects it.
func SkipHeldLayers(s snapshots.Snapshotter) snapshots.Snapshotter { return heldLayers{s} }

type heldLayers struct{ snapshots.Snapshotter }

// Prepare implements snapshots.Snapshotter.
func (s heldLayers) Prepare(ctx context.Context, key, parent string, opts ...snapshots.Opt) ([]mount.Mount, error) {
	if notes := pullNotesOf(ctx); notes != nil {
		var info snapshots.Info
		for _, opt := range opts {
			if err := opt(&info); err != nil {
				return nil, err
			}
		}
		// Only once: containerd asks again if the layer is gone, as after the repair of a damaged one.
		id := info.Labels[snapshots.LabelSnapshotRef]
		if _, isHeld := notes.held.LoadAndDelete(id); isHeld {
			return nil, fmt.Errorf("layer %s: %w", id, errdefs.ErrAlreadyExists)
		}
	}
	return s.Snapshotter.Prepare(ctx, key, parent, opts...)
}

// LabelOnArrival returns a content store in which a pulled index, manifest or configuration gets its labels in the
// commit that stores it.
func LabelOnArrival(s content.Store) content.Store { return earlyLabels{s} }

type earlyLabels struct{ content.Store }

// Update implements content.Manager. Outside of a pull it always writes: pushes rely on the time of the update.
func (s earlyLabels) Update(ctx context.Context, info content.Info, fields ...string) (content.Info, error) {
	if pullNotesOf(ctx) != nil && len(fields) > 0 {
		stored, err := s.Info(ctx, info.Digest)
		changes := func(field string) bool {
			label, isLabel := strings.CutPrefix(field, "labels.")
			return !isLabel || stored.Labels[label] != info.Labels[label]
		}
		if err == nil && !slices.ContainsFunc(fields, changes) {
			return stored, nil
		}
	}
	return s.Store.Update(ctx, info, fields...)
}

// Writer implements content.Ingester.
func (s earlyLabels) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	o, err := writerOptions(opts)
	if err != nil {
		return nil, err
	}
	w, err := s.Store.Writer(ctx, opts...)
	notes := pullNotesOf(ctx)
	if err != nil || notes == nil || images.IsLayerType(o.Desc.MediaType) {
		return w, err
	}
	o.Desc.Data = nil
	return &labellingWriter{Writer: w, store: s.Store, image: notes.name, blob: o.Desc}, nil
}

type labellingWriter struct {
	content.Writer
	store content.Store
	image string
	blob  ocispec.Descriptor // with a copy of the data, which containerd's functions read in place of the store
}

// Write implements content.Writer.
func (w *labellingWriter) Write(data []byte) (int, error) {
	if len(w.blob.Data)+len(data) <= maxIndexInMemory {
		w.blob.Data = append(w.blob.Data, data...)
	}
	return w.Writer.Write(data)
}

// Commit implements content.Writer.
func (w *labellingWriter) Commit(ctx context.Context, size int64, want digest.Digest, opts ...content.Opt) error {
	isWhole := digest.FromBytes(w.blob.Data) == want // not if it is large, or was resumed
	if isWhole && len(opts) == 0 {
		if labels, err := w.labels(ctx); err == nil {
			opts = []content.Opt{content.WithLabels(labels)}
		}
	}
	return w.Writer.Commit(ctx, size, want, opts...)
}

// labels returns those that containerd is going to set.
func (w *labellingWriter) labels(ctx context.Context) (map[string]string, error) {
	if images.IsConfigType(w.blob.MediaType) {
		diffs, err := images.RootFS(ctx, w.store, w.blob)
		if err != nil {
			return nil, err
		}
		top := identity.ChainID(diffs) // the collector ignores the reference until the layer exists
		return map[string]string{"containerd.io/gc.ref.snapshot." + Snapshotter: top.String()}, top.Validate()
	}
	draft := draftLabels{w.store, map[string]string{}}
	source, err := docker.AppendDistributionSourceLabel(draft, w.image)
	if err != nil {
		return nil, err
	}
	_, err = images.Handlers(images.SetChildrenLabels(draft, images.ChildrenHandler(w.store)), source)(ctx, w.blob)
	return draft.labels, err
}

// draftLabels collects the labels of a blob that is not stored yet.
type draftLabels struct {
	content.Manager
	labels map[string]string
}

// Info implements content.Manager.
func (draftLabels) Info(_ context.Context, d digest.Digest) (content.Info, error) {
	return content.Info{Digest: d}, nil
}

// Update implements content.Manager.
func (d draftLabels) Update(_ context.Context, info content.Info, _ ...string) (content.Info, error) {
	maps.Copy(d.labels, info.Labels)
	return info, nil
}
