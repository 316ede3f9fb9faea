package registry

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/standin"
)

// deltaList is what a node keeps of a delta index.
type deltaList struct {
	deltas []publishedDelta
	from   []string // as in annotationFrom
}

// deltaFinder looks the deltas to an image up, once for all of its layers.
type deltaFinder struct {
	resolver *resolver
	image    digest.Digest

	once    sync.Once
	earlier []images.Image // the other versions that are here, the newest first
	list    deltaList
	miss    *miss // why there is no list

	hasGivenUp atomic.Bool // passing errors have not passed, so further layers do not wait for that
}

// lookUp reads the index, unless this is the first version of the image here. That costs no further request.
func (x *deltaFinder) lookUp(ctx context.Context, f fetcher, b *blob) {
	repository := repositoryOf(f.ref)
	here, _ := f.source.Local.Images.List(ctx)
	x.earlier = slices.DeleteFunc(here, func(img images.Image) bool {
		return repositoryOf(img.Name) != repository || img.Target.Digest == x.image
	})
	if len(x.earlier) == 0 {
		return
	}
	slices.SortStableFunc(x.earlier, func(a, b images.Image) int { return b.CreatedAt.Compare(a.CreatedAt) })
	// The index can be larger than the whole budget of the layer that happens to ask for it.
	ctx = WithCharge(WithoutPeers(ctx), func(int) int64 { return maxDeltaIndex })
	r := x.resolver
	err := x.persist(ctx, r.servedBy > 0, func() error { return x.readIndex(ctx, f, b) })
	isAbsent, isFromAfar := errdefs.IsNotFound(err), r.servedBy == 0 && r.peersAreRemote
	switch {
	case err == nil:
	case isFromAfar && (isAbsent || mayBeNoRegistry(err)):
		x.miss = &miss{kind: missSentByNode}
	case isAbsent && r.mirror != "":
		x.miss = &miss{kind: missNotMirrored, detail: r.mirror}
	case isAbsent:
		x.miss = &miss{kind: missNotPublished}
	default:
		x.miss = missAfter(err)
	}
}

func (x *deltaFinder) readIndex(ctx context.Context, f fetcher, b *blob) error {
	target, err := x.resolver.resolveBeside(ctx, repositoryOf(f.ref)+":"+deltaTag(x.image))
	if err != nil {
		return err
	}
	var isKnown bool
	if x.list, isKnown = f.source.Local.Deltas.recall(target.Digest); isKnown {
		return nil
	}
	if target.Size > maxDeltaIndex {
		return errLongIndex
	}
	index, err := readJSON[ocispec.Manifest](ctx, f, target, maxDeltaIndex)
	if err != nil {
		return err
	}
	x.list = deltaList{deltasIn(index), strings.Fields(index.Annotations[annotationFrom])}
	f.source.Local.Deltas.remember(target.Digest, x.list)
	b.add(0, int(target.Size))
	return nil
}

var errLongIndex = errors.New("the list of deltas is too long")

// usableDelta is a delta whose base is here.
type usableDelta struct {
	publishedDelta
	baseBlob digest.Digest
}

// choose returns the delta to take for a layer, or why there is none. It returns neither if none is to be expected.
func (x *deltaFinder) choose(ctx context.Context, f fetcher, layer ocispec.Descriptor, b *blob) (*usableDelta, *miss) {
	store, missing := f.source.Local.Deltas, layer.Size-b.present()
	if !images.IsLayerType(layer.MediaType) || missing < deltas.MinLayer {
		return nil, nil
	}
	x.once.Do(func() { x.lookUp(ctx, f, b) })
	if len(x.earlier) == 0 || x.miss != nil {
		return nil, x.miss
	}
	if cause := store.refusal(layer.Digest); cause != nil {
		return nil, missAfter(cause)
	}
	var diffID digest.Digest // stays empty unless the pull would take the archive
	if standIns := standin.From(ctx); !standIns.Has(layer.Digest) {
		diffID = standIns.DiffID(layer.Digest)
	}
	left := slices.DeleteFunc(slices.Clone(x.list.deltas), func(d publishedDelta) bool { return d.layer != layer.Digest && d.layer != diffID })
	hasBase := false
	for len(left) > 0 {
		d := cheapest(left, layer)
		left = slices.DeleteFunc(left, func(other publishedDelta) bool { return other.layer == d.layer && other.base == d.base })
		base, isHere := store.findBase(ctx, d, diffID)
		if isHere && d.blob.Size < missing {
			return &usableDelta{d, base}, nil
		}
		hasBase = hasBase || isHere
	}
	if hasBase || x.wasTried(ctx, f.source.Local) {
		return nil, &miss{kind: missNoSaving}
	}
	return nil, &miss{kind: missOtherVersion, detail: x.earlier[0].Name}
}

// findBase returns the blob to which a delta applies. One between archives takes its base in any compression.
func (d *Deltas) findBase(ctx context.Context, delta publishedDelta, diffID digest.Digest) (blob digest.Digest, ok bool) {
	if _, err := d.Content.Info(ctx, delta.base); err == nil || delta.layer != diffID {
		return delta.base, err == nil
	}
	found, err := d.FindLayer(ctx, delta.base)
	return found.Digest, err == nil
}

// wasTried reports whether the deltas were made for a version that is here. Its configuration identifies it, since
// docker save gives an image another manifest.
func (x *deltaFinder) wasTried(ctx context.Context, local *Local) bool {
	isListed := false
	visit := images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		isListed = isListed || slices.Contains(x.list.from, d.Digest.String())
		children, _ := images.Children(ctx, local.Content, d) // those of other platforms are not here
		return children, nil
	})
	for _, img := range x.earlier {
		_ = images.Walk(ctx, visit, img.Target)
	}
	return isListed
}
