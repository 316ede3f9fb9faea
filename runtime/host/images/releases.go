package images

import (
	"context"
	"errors"
	"fmt"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// PullRelease is one try to get the image of a release of Warren, without unpacking it. It returns the digest.
func (s *Store) PullRelease(ctx context.Context, ref string) (string, error) {
	ctx = s.scoped(ctx)
	name, err := ociarchive.FullName(ref, "")
	if err != nil {
		return "", err
	}
	pinned := ociarchive.PinnedDigest(ref, "")
	local, err := s.get(ctx, name, pinned)
	isHere := err == nil && s.status(ctx, local.Target) == ""
	if isHere && (pinned != "" || s.imported(ctx, local)) {
		return local.Target.Digest.String(), nil
	}
	// A tag is resolved each time, since it may have moved to a corrected image.
	from := source{release: true, peers: release.HasDefaultName(name)}
	pulled, err := s.pulls.pull(ctx, ref, "", from, func(*Image) {})
	if err == nil {
		s.added.Broadcast()
		return pulled.Digest, nil
	}
	if isHere && ctx.Err() == nil && !errors.As(err, new(PartialPullError)) {
		return local.Target.Digest.String(), nil
	}
	if errdefs.IsNotFound(err) && from.peers {
		return "", fmt.Errorf("%w %s; try: warrenctl image import FILE", release.ErrNotImported, ref)
	}
	return "", err
}

// RemoveReleases implements release.Images. What cannot be removed now goes with the next upgrade.
func (s *Store) RemoveReleases(ctx context.Context, isObsolete func(release.Build) bool) {
	removed, err := s.removeReleases(s.scoped(ctx), isObsolete)
	if err != nil && !errors.Is(err, ErrBusy) && ctx.Err() == nil {
		s.cfg.Log.Error(err, "cannot remove the images of earlier releases")
	}
	if len(removed) > 0 { // on a manager, the event ends their records
		message := "removed the images of earlier releases: " + abbreviate(removed)
		s.cfg.OnEvent(host.Event{Reason: host.ReasonImagesRemoved, Images: removed, Message: message})
	}
}

// removeReleases does not wait for imports, unlike the collector: a manager is copying the new release just now.
func (s *Store) removeReleases(ctx context.Context, isObsolete func(release.Build) bool) ([]string, error) {
	wanted, knowsTasks := s.cfg.Wanted()
	if _, knowsServices := s.gc.protects(); !knowsTasks || !knowsServices {
		return nil, ErrBusy
	}
	used, err := s.usedByTasks(ctx)
	if err != nil {
		return nil, err
	}
	all, err := s.client.ImageService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	var removed []string
	for _, img := range all {
		build, isRelease := s.releaseOf(ctx, img)
		if !isRelease || !isObsolete(build) || s.gc.neededBy(img, used, wanted) != "" {
			continue
		}
		if err := s.remove(ctx, img.Name); err != nil {
			return removed, err
		}
		removed = append(removed, img.Name)
	}
	return removed, nil
}

// releaseOf returns the build of Warren in an image, if it is a release.
func (c *catalog) releaseOf(ctx context.Context, img images.Image) (_ release.Build, ok bool) {
	var index ocispec.Index
	if !images.IsIndexType(img.Target.MediaType) || c.readJSON(ctx, img.Target, &index) != nil {
		return release.Build{}, false
	}
	return release.BuildOf(index)
}

func (c *catalog) isRelease(ctx context.Context, img images.Image) bool {
	_, is := c.releaseOf(ctx, img)
	return is
}

// prepareAhead is like prepare, for an image that no task has asked for yet. It does not unpack a release.
func (c *catalog) prepareAhead(ctx context.Context, img images.Image) error {
	prepare := c.prepare
	if c.isRelease(ctx, img) {
		prepare = c.keepPacked
	}
	_, err := prepare(ctx, img)
	return err
}

// keepPacked is like prepare, but only makes sure that an image is complete. No task can run the result.
func (c *catalog) keepPacked(ctx context.Context, img images.Image) (*Image, error) {
	if _, err := images.Manifest(ctx, c.client.ContentStore(), img.Target, c.variant(ctx, img.Target)); err != nil {
		return nil, c.explain(ctx, img.Name, img.Target, err)
	}
	if status := c.status(ctx, img.Target); status != "" {
		return nil, fmt.Errorf("read image %s: %s: %w", img.Name, status, host.ErrNotFound)
	}
	c.touch(ctx, img)
	return &Image{Name: img.Name, Digest: img.Target.Digest.String()}, nil
}
