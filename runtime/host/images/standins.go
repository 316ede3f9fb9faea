package images

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/host/images/standin"
)

// FindLayer returns a blob here that has the content with a diff ID, in any compression, or errdefs.ErrNotFound. The
// caller has to hold the blob if it must stay.
func (s *Store) FindLayer(ctx context.Context, diffID digest.Digest) (ocispec.Descriptor, error) {
	return standin.Find(s.scoped(ctx), s.client.ContentStore(), s.client.ImageService(), diffID)
}

// standInDiffer unpacks the stand-ins of the context. containerd compares the result with the diff ID, as always.
type standInDiffer struct{ client.DiffService }

// Apply implements diff.Applier.
func (d standInDiffer) Apply(ctx context.Context, layer ocispec.Descriptor, to []mount.Mount, opts ...diff.ApplyOpt) (ocispec.Descriptor, error) {
	if blob, ok := standin.From(ctx).Get(layer.Digest); ok {
		layer = blob
	}
	return d.DiffService.Apply(ctx, layer, to, opts...)
}

// standInStore is the content store that goes with a standInDiffer.
type standInStore struct{ content.Store }

// Update implements content.Manager. containerd labels a layer with the diff ID that it has unpacked. That of a
// stand-in proves nothing about the layer's own blob, which another image may have brought meanwhile.
func (s standInStore) Update(ctx context.Context, info content.Info, fields ...string) (content.Info, error) {
	if standin.From(ctx).Has(info.Digest) {
		return info, nil
	}
	return s.Store.Update(ctx, info, fields...)
}

// substitution spares one pull the layers that this node or a peer has in another compression.
type substitution struct {
	*puller
	set      *standin.Set
	resolver remotes.Resolver
	progress *registry.Pull // may be nil
	exact    bool           // a stand-in will do only if the layer itself is not to be had

	isRelease atomic.Bool // nodes take no stand-ins for it, so they need its very blobs from each other
	configs   sync.Map    // the digests of those that were fetched ahead
}

func (p *puller) newSubstitution(ctx context.Context, from remotes.Resolver, progress *registry.Pull) (context.Context, *substitution) {
	ctx, set := standin.With(ctx, p.client.ContentStore(), standin.Blobs{})
	return ctx, &substitution{puller: p, set: set, resolver: from, progress: progress}
}

// wrap returns a handler that fetches with another what has no stand-in.
func (s *substitution) wrap(fetch images.Handler) images.Handler {
	return images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if s.set.DiffID(d.Digest) != "" {
			return nil, s.fetchLayer(ctx, fetch, d)
		}
		if _, isHere := s.configs.Load(d.Digest); isHere && images.IsConfigType(d.MediaType) {
			return nil, nil
		}
		parts, err := fetch.Handle(ctx, d)
		if s.puller.isRelease(ctx, images.Image{Target: d}) {
			s.isRelease.Store(true)
		}
		isImage := images.IsManifestType(d.MediaType) && len(parts) > 0 && !s.isRelease.Load()
		if err == nil && isImage {
			err = s.plan(ctx, fetch, d, parts)
		}
		return parts, err
	})
}

// plan finds the stand-ins that are here for the layers of a manifest. It needs the configuration for that.
func (s *substitution) plan(ctx context.Context, fetch images.Handler, manifest ocispec.Descriptor, parts []ocispec.Descriptor) error {
	if _, err := fetch.Handle(ctx, parts[0]); err != nil {
		return err
	}
	s.configs.Store(parts[0].Digest, true)
	err := s.set.Add(ctx, s.client.ImageService(), manifest)
	for _, d := range parts[1:] {
		if s.set.Has(d.Digest) && !s.exact {
			s.noteDone(d) // containerd does not ask for a layer that is unpacked
		}
	}
	return err
}

// fetchLayer fetches a layer that the image has lacked, or else a stand-in.
func (s *substitution) fetchLayer(ctx context.Context, fetch images.Handler, d ocispec.Descriptor) error {
	var offer registry.Offer
	isOffered := false
	if !s.set.Has(d.Digest) && s.presentBytes(ctx, d) < d.Size {
		offer, isOffered = registry.AskForStandIn(ctx, s.resolver, d)
	}
	takeOffer := func() {
		if _, err := fetch.Handle(ctx, offer.Descriptor); err == nil {
			_ = s.set.Link(ctx, d.Digest, offer.Digest) // one that is wrong is like none
		}
	}
	if isOffered && !offer.IsCostly && !s.exact {
		takeOffer()
		isOffered = false
	}
	if s.set.Has(d.Digest) && !s.exact {
		s.noteDone(d)
		return nil
	}
	_, err := fetch.Handle(ctx, d)
	if err == nil {
		return s.set.Release(ctx, d.Digest)
	}
	canResume := s.presentBytes(ctx, d) > 0 || errors.Is(err, deltas.ErrInterrupted)
	if isOffered && !canResume && !s.set.Has(d.Digest) { // a delta may have given one
		takeOffer()
	}
	if s.exact && canResume {
		return PartialPullError{err}
	}
	if !s.set.Has(d.Digest) {
		return err
	}
	s.noteDone(d)
	return ignoreNotFound(s.client.ContentStore().Abort(ctx, remotes.MakeRefKey(ctx, d)))
}

func (s *substitution) noteDone(layer ocispec.Descriptor) {
	if s.progress != nil {
		s.progress.Have(layer)
	}
}
