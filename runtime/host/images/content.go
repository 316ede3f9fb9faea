package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/standin"
	"warren.io/warren/runtime/internal/chans"
)

// reader reads the images of a Store for other nodes.
type reader struct{ *Store }

// NewReader returns how other nodes read the images of a Store.
func NewReader(s *Store) host.ImageReader { return reader{s} }

// OpenContent implements host.ImageReader.
func (s reader) OpenContent(ctx context.Context, image, part string, first int64) (*host.Content, error) {
	ctx = s.scoped(ctx)
	for {
		pulls, added := s.cfg.Registry.Changed(), s.Added() // before looking, so that nothing is missed
		c, err := s.openContent(ctx, image, digest.Digest(part))
		if err == nil {
			return c, nil
		}
		err = fmt.Errorf("image %s: %w", image, err)
		f := s.pulls.flightOf(image)
		arriving := f != nil && f.progress.Expects(digest.Digest(part))
		if !errors.Is(err, host.ErrNotFound) || !arriving && !s.wants(image, part) {
			return nil, err
		}
		var more <-chan struct{}
		if arriving {
			if d, known := f.progress.Part(digest.Digest(part)); known {
				more, _ = f.progress.Grown(d.Digest)
				if c := s.openIncoming(ctx, f.progress, d, first); c != nil {
					return &host.Content{SizedReaderAt: c, Digest: part, MediaType: d.MediaType}, nil
				}
			}
		}
		select {
		case <-more:
		case <-pulls:
		case <-added:
		case <-ctx.Done():
			if arriving && !s.cfg.Registry.Stalled() { // or two nodes could wait for each other
				err = fmt.Errorf("%w: %w", host.ErrArriving, err)
			}
			return nil, err
		}
	}
}

// wants reports whether this node is about to pull an image, and part is what the image's name refers to.
func (s reader) wants(image, part string) bool {
	wanted, _ := s.cfg.Wanted()
	return wanted[image] && (part == "" || part == image)
}

// openContent opens what is here of an image, while it is being pulled, too.
func (s reader) openContent(ctx context.Context, image string, part digest.Digest) (*host.Content, error) {
	d, err := s.find(ctx, image, part)
	if blob, ok := s.findStandIn(ctx, image, part); ok {
		d, err = blob, nil
	}
	if err != nil {
		return nil, err
	}
	r, err := s.client.ContentStore().ReaderAt(ctx, d)
	if err == nil && r.Size() != d.Size { // a crash has cut it
		_ = r.Close()
		return nil, fmt.Errorf("%s has %d of %d bytes", d.Digest, r.Size(), d.Size)
	}
	if errdefs.IsNotFound(err) {
		err = host.ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.Digest, err)
	}
	return &host.Content{SizedReaderAt: r, Digest: d.Digest.String(), MediaType: d.MediaType}, nil
}

// find returns the part with a digest of an image, or what the image's name refers to.
func (s reader) find(ctx context.Context, image string, part digest.Digest) (d ocispec.Descriptor, err error) {
	found, err := s.named(ctx, image)
	if errors.Is(err, host.ErrNotFound) {
		part = cmp.Or(part, digest.Digest(image))
		if f := s.pulls.flightOf(image); f != nil {
			if d, ok := f.progress.Part(part); ok {
				return d, nil
			}
		}
	}
	if err != nil {
		return d, err
	}
	if part == "" {
		return found[0].Target, nil
	}
	err = host.ErrNotFound
	if walked := s.walk(ctx, found[0].Target, func(has ocispec.Descriptor, _ content.Info) {
		if has.Digest == part {
			d, err = has, nil
		}
	}); walked != nil {
		return d, walked
	}
	return d, err
}

// findStandIn returns the stand-in of an image that has a digest, or that replaces the layer with it.
func (s reader) findStandIn(ctx context.Context, image string, part digest.Digest) (ocispec.Descriptor, bool) {
	target, _ := s.find(ctx, image, "")
	for layer, blob := range standin.Of(ctx, s.client.ContentStore(), target) {
		if part == layer || part == blob.Digest {
			return blob, true
		}
	}
	return ocispec.Descriptor{}, false
}

// flightOf returns the pull of an image, by its full name or digest, or nil.
func (p *puller) flightOf(image string) *flight {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, f := range p.flights {
		target, known := f.progress.Target()
		if !chans.IsClosed(f.done) && (name == image || strings.HasSuffix(name, "@"+image) || known && target.Digest.String() == image) {
			return f
		}
	}
	return nil
}
