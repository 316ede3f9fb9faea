package images

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/host/images/standin"
	"warren.io/warren/runtime/internal/delay"
)

// PullImage implements host.Images.
func (s *Store) PullImage(ctx context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	ctx = s.scoped(ctx)
	name, ref, err := namesToPull(r)
	if err != nil {
		return host.Image{}, err
	}
	img, err := s.client.ImageService().Get(ctx, name)
	here := err == nil && (r.Digest == "" || img.Target.Digest.String() == r.Digest) && s.status(ctx, img.Target) == ""
	mayLackVariants := r.AllPlatforms && images.IsIndexType(img.Target.MediaType)
	lacksBlobs := r.Exact && len(standin.Of(ctx, s.client.ContentStore(), img.Target)) > 0
	isKeptForGood := err == nil && img.Labels[labelRetained] == "" && !isCached(img)
	done := func() (host.Image, error) {
		if r.WhileNeeded { // a name that a task has pulled must not become one that lasts
			return s.describe(ctx, img), nil
		}
		return s.requested(ctx, img)
	}
	if here && !mayLackVariants && !lacksBlobs {
		return done()
	}
	if isFromUser := r.Digest != "" && !r.AllPlatforms; isFromUser { // managers and standbys repeat theirs by themselves
		s.admission.ledger.Forget(name)
	}
	if r.WhileNeeded && !isKeptForGood {
		ctx = withRetainedNames(ctx)
	}
	defer s.beginNaming(ctx)()
	if err := s.retainUsed(ctx, name, r.Digest); err != nil {
		return host.Image{}, fmt.Errorf("pull %s: %w", name, err)
	}
	err = s.withProgress(ctx, ref, progress, func(ctx context.Context) (err error) {
		if !here {
			img, err = s.pullFromPeers(ctx, name, ref, img)
		}
		if r.AllPlatforms && (err == nil || errors.As(err, new(*PlatformError))) {
			img, err = s.pulls.pullVariants(ctx, name, ref, err == nil, r.Exact)
		}
		return err
	})
	if err != nil {
		return host.Image{}, err
	}
	s.announce()
	return done()
}

// pullFromPeers fetches what ref refers to, unless it is here under another name, and names it. was is what had the name before. An
// image that is imported under the name meanwhile keeps it: it is newer, and may exist nowhere else.
func (s *Store) pullFromPeers(ctx context.Context, name, ref string, was images.Image) (images.Image, error) {
	digest := ociarchive.PinnedDigest(ref, "")
	img, err := s.get(ctx, ref, digest)
	if err == nil && digest != "" {
		err = s.prepareAhead(ctx, img)
	}
	pulled := err != nil || digest == "" || s.status(ctx, img.Target) != ""
	if pulled {
		if err = s.pulls.pullAnyVariant(ctx, ref); err == nil {
			img, err = s.client.ImageService().Get(ctx, ref)
		}
	}
	if err != nil {
		return img, err
	}
	if now, err := s.client.ImageService().Get(ctx, name); err == nil && now.Target.Digest != was.Target.Digest && now.Target.Digest != img.Target.Digest {
		return img, fmt.Errorf("pull %s: another image took that name in the meantime", name)
	}
	return s.rename(ctx, img, name, pulled)
}

// pullVariants fetches what other nodes have of an image for other machines. named says whether the image has its name already: then its index holds
// them.
func (p *puller) pullVariants(ctx context.Context, name, ref string, named, exact bool) (img images.Image, err error) {
	err = p.admission.newArrival(ref, false).run(ctx, func(ctx context.Context) error { return p.fetchVariants(ctx, ref, exact) })
	isNowhere := errors.Is(err, registry.ErrNoPeer) && !errors.As(err, new(PartialPullError))
	switch {
	case named && (err == nil || isNowhere):
		if img, err = p.client.ImageService().Get(ctx, name); err == nil && ref != name {
			err = ignoreNotFound(p.client.ImageService().Delete(ctx, ref))
		}
		return img, err
	case err == nil:
		img, err = p.client.ImageService().Get(ctx, ref)
	}
	if err != nil {
		return img, err
	}
	return p.rename(ctx, img, name, true)
}

// fetchVariants fetches an image for all machines. One for which no other node has it is left out.
func (p *puller) fetchVariants(ctx context.Context, ref string, exact bool) error {
	resolver := p.registry.PeerResolver()
	if _, _, err := resolver.Resolve(ctx, ref); err != nil { // then there is nothing to hold, either
		return err
	}
	held, err := p.partials.hold(ctx, ref)
	if err != nil {
		return fmt.Errorf("pull %s: %w", ref, err)
	}
	progress := p.registry.Begin(ref)
	defer progress.End()
	held, standIns := p.newSubstitution(held, resolver, progress)
	standIns.exact = exact
	img, err := p.client.Fetch(held, ref, client.WithResolver(resolver), client.WithPlatformMatcher(platforms.All),
		client.WithPullLabels(pullLabels(ctx)),
		client.WithImageHandlerWrapper(func(inner images.Handler) images.Handler {
			inner = standIns.wrap(p.trackProgress(inner, progress))
			return images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
				parts, err := inner.Handle(ctx, d)
				if err != nil && ctx.Err() == nil && d.Platform != nil && !p.platform.Match(*d.Platform) {
					return nil, images.ErrSkipDesc
				}
				return parts, err
			})
		}))
	if err == nil {
		p.labelPulled(held, img, progress)
	}
	p.partials.release(ctx, ref, err)
	return err
}

// rename gives an image another name. It loses the old one if it was pulled by that.
func (c *catalog) rename(ctx context.Context, img images.Image, name string, pulled bool) (images.Image, error) {
	if img.Name == name {
		return img, nil
	}
	ref, labels := img.Name, usedNow(pullLabels(ctx))
	labels[labelSource] = img.Labels[labelSource]
	img, err := c.put(ctx, images.Image{Name: name, Target: img.Target, Labels: labels})
	if err == nil && pulled {
		err = ignoreNotFound(c.client.ImageService().Delete(ctx, ref))
	}
	return img, err
}

// peerTries is how often other nodes are asked that give nothing: one that has just started may not be reachable yet.
const peerTries = 4

// pullPatiently repeats what may succeed later, and goes on where a connection was lost.
func (p *puller) pullPatiently(ctx context.Context, ref string) error {
	for tries := 1; ; tries++ {
		_, err := p.pull(ctx, ref, "", source{peers: true, naming: true, release: release.HasDefaultName(ref)}, func(*Image) {})
		if errors.As(err, new(PartialPullError)) {
			tries = 1
		}
		final := err == nil || errdefs.IsNotFound(err) || errors.As(err, new(*PlatformError)) || errors.As(err, new(*RetryError))
		if final || tries == peerTries {
			return err
		}
		if !delay.Sleep(ctx, time.Second<<tries) {
			return err
		}
	}
}

// namesToPull returns the full name that an image is to have here, and the reference by which it is fetched.
func namesToPull(r host.PullRequest) (name, ref string, err error) {
	if strings.HasPrefix(r.Image, "sha256:") { // it has no name
		if r.Digest != "" && r.Digest != r.Image {
			return "", "", errors.New("pull image: a digest cannot refer to another one")
		}
		ref, err = ociarchive.FullName("unnamed", r.Image)
		return r.Image, ref, err
	}
	if name, err = ociarchive.FullName(r.Image, ""); err == nil {
		ref, err = ociarchive.FullName(r.Image, r.Digest)
	}
	return name, ref, err
}
