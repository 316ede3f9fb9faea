package images

import (
	"context"
	"errors"
	"slices"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/images/registry"
)

type platformKey struct{}

// WithPlatform returns a context in which Find, Pull and their like take the variant of an image for the platform of a
// template. For "" they take the one that suits this machine.
func WithPlatform(ctx context.Context, platform string) context.Context {
	return context.WithValue(ctx, platformKey{}, platform)
}

func platformIn(ctx context.Context) string {
	platform, _ := ctx.Value(platformKey{}).(string)
	return platform
}

// matcherOf matches some platforms, and prefers the earlier ones.
func matcherOf(names ...string) platforms.MatchComparer {
	all, _ := platforms.ParseAll(names) // they are from our own lists
	return platforms.Ordered(all...)
}

// wanted matches the variants that the caller can use.
func wanted(ctx context.Context) platforms.MatchComparer {
	return matcherOf(v1.UsablePlatforms(RunnablePlatforms(), platformIn(ctx))...)
}

// variant matches the variant of an image that the caller means. If it has named no platform, that is the best one that
// is here: a node that has pulled only the 32-bit variant for a task has a complete image.
func (c *catalog) variant(ctx context.Context, target ocispec.Descriptor) platforms.MatchComparer {
	if ctx.Value(platformKey{}) != nil || !images.IsIndexType(target.MediaType) {
		return wanted(ctx)
	}
	for _, name := range c.runnableOf(ctx, target) {
		if _, err := images.Manifest(ctx, c.client.ContentStore(), target, matcherOf(name)); err == nil {
			return matcherOf(v1.PlatformVariants(name)...)
		}
	}
	return c.platform
}

// runnableOf returns the platforms of an image that this machine can run, the best first.
func (c *catalog) runnableOf(ctx context.Context, target ocispec.Descriptor) []string {
	has := c.platformsOf(ctx, target)
	return slices.DeleteFunc(slices.Clone(RunnablePlatforms()), func(name string) bool { return !slices.Contains(has, name) })
}

// bestOf matches the one platform among some manifests that suits this machine best.
func (c *catalog) bestOf(manifests []ocispec.Descriptor) platforms.MatchComparer {
	for _, name := range RunnablePlatforms() {
		only := matcherOf(name)
		if slices.ContainsFunc(manifests, func(d ocispec.Descriptor) bool { return d.Platform != nil && only.Match(*d.Platform) }) {
			return only
		}
	}
	return c.platform
}

// pullAnyVariant fetches an image from other nodes for a copy. They may have only a variant that a task has asked for.
func (p *puller) pullAnyVariant(ctx context.Context, ref string) error {
	err := p.pullPatiently(ctx, ref)
	if !errors.Is(err, registry.ErrNoPeer) {
		return err
	}
	_, target, unresolved := p.registry.PeerResolver().Resolve(ctx, ref)
	if unresolved != nil {
		return err
	}
	names := p.runnableOf(ctx, target) // the first try has left the index here
	if _, missing := images.Manifest(ctx, p.client.ContentStore(), target, p.platform); missing == nil || len(names) == 0 {
		return err // they have the best variant, and something else has failed
	}
	for _, name := range names[1:] {
		if _, failed := p.pull(WithPlatform(ctx, name), ref, "", source{peers: true}, func(*Image) {}); failed == nil {
			return nil
		}
	}
	return err
}
