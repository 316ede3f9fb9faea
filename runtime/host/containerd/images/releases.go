package images

import (
	"context"
	"errors"
	"fmt"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/ociarchive"
	"warren.io/warren/runtime/internal/release"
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
	pulled, err := s.pulls.pull(ctx, ref, "", source{release: true, peers: release.HasDefaultName(name)}, func(*Image) {})
	if err == nil {
		s.notifyAdded()
		return pulled.Digest, nil
	}
	if isHere && ctx.Err() == nil && !errors.As(err, new(PartialPullError)) {
		return local.Target.Digest.String(), nil
	}
	if errdefs.IsNotFound(err) && release.HasDefaultName(name) {
		return "", fmt.Errorf("no ready node has image %s; try: warrenctl image import FILE", ref)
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

func (s *Store) removeReleases(ctx context.Context, isObsolete func(release.Build) bool) ([]string, error) {
	if !s.removing.TryLock() { // waiting would hold up the start of tasks
		return nil, ErrBusy
	}
	defer s.removing.Unlock()
	all, err := s.gc.candidates(ctx)
	if err != nil {
		return nil, err
	}
	var removed []string
	for _, c := range all {
		img, err := s.client.ImageService().Get(ctx, c.names[0])
		if err != nil || c.needed != "" {
			continue
		}
		if build, ok := s.releaseOf(ctx, img); !ok || !isObsolete(build) {
			continue
		}
		for _, name := range c.names {
			if err := s.remove(ctx, name); err != nil {
				return removed, err
			}
			removed = append(removed, name)
		}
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
	if _, err := images.Manifest(ctx, c.client.ContentStore(), img.Target, c.platform); err != nil {
		return nil, c.explain(ctx, img.Name, img.Target, err)
	}
	if status := c.status(ctx, img.Target); status != "" {
		return nil, fmt.Errorf("read image %s: %s: %w", img.Name, status, host.ErrNotFound)
	}
	c.touch(ctx, img)
	return &Image{Name: img.Name, Digest: img.Target.Digest.String()}, nil
}
