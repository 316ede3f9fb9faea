package images

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/standin"
)

// ExportImages implements host.ContentStore. The archive has variants for other platforms, too, if they are here.
func (s *Store) ExportImages(ctx context.Context, w io.Writer, names, without []string) error {
	ctx = s.scoped(ctx)
	var all []images.Image
	for _, name := range names {
		found, err := s.named(ctx, name)
		if err != nil {
			return fmt.Errorf("export image %s: %w", name, err)
		}
		if status := s.status(ctx, found[0].Target); status != "" {
			return fmt.Errorf("export image %s: it is not complete on this node: %s", name, status)
		}
		all = append(all, found...)
	}
	cs := s.client.ContentStore()
	for i, img := range all {
		standIns := standin.Of(ctx, cs, img.Target)
		if len(standIns) == 0 {
			continue
		}
		held, release, err := s.client.WithLease(ctx)
		if err == nil {
			defer func() { _ = release(context.WithoutCancel(ctx)) }()
			all[i].Target, err = standIns.Rewrite(held, cs, img.Target)
		}
		if err != nil {
			return fmt.Errorf("export image %s: %w", img.Name, err)
		}
	}
	wanted := func(d ocispec.Descriptor) bool { return !slices.Contains(without, d.Digest.String()) }
	if err := archive.Export(ctx, cs, w, archive.WithImages(all), archive.WithSkipDockerManifest(), archive.WithSkipMissing(cs), archive.WithBlobFilter(wanted)); err != nil {
		return fmt.Errorf("export images: %w", err)
	}
	return nil
}

// ImageContents implements host.ContentStore.
func (s *Store) ImageContents(ctx context.Context, names []string) (all []host.ImageContent, err error) {
	ctx = s.scoped(ctx)
	for _, name := range names {
		full, err := ociarchive.FullName(name, "")
		if err != nil {
			return nil, err
		}
		img, err := s.get(ctx, full, ociarchive.PinnedDigest(name, ""))
		if err != nil || s.status(ctx, img.Target) != "" {
			continue // it is not here, or not complete
		}
		c := host.ImageContent{Name: full, Digest: img.Target.Digest.String()}
		if err := s.walk(ctx, img.Target, func(d ocispec.Descriptor, _ content.Info) {
			if images.IsLayerType(d.MediaType) {
				c.Layers = append(c.Layers, d.Digest.String())
			}
		}); err != nil {
			return nil, fmt.Errorf("read image %s: %w", name, err)
		}
		slices.Sort(c.Layers)
		all = append(all, c)
	}
	return all, nil
}

// MissingContent implements host.ContentStore.
func (s *Store) MissingContent(ctx context.Context, digests []string) (missing []string, err error) {
	ctx = s.scoped(ctx)
	for _, d := range digests {
		sum, err := digest.Parse(d)
		if err != nil {
			return nil, err
		}
		if _, err = s.client.ContentStore().Info(ctx, sum); errdefs.IsNotFound(err) {
			missing = append(missing, d)
		} else if err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// PullSampleInterval is how often the counters of a pull are read while somebody watches.
const PullSampleInterval = 250 * time.Millisecond

// WatchPulls implements host.Pulls. It sleeps while nothing is pulled.
func (s *Store) WatchPulls(ctx context.Context, emit func([]host.Pull) error) error {
	var last []host.Pull
	for first := true; ; first = false {
		changed := s.cfg.Registry.Changed()
		now := s.cfg.Registry.Pulls()
		if first || !reflect.DeepEqual(now, last) {
			if err := emit(now); err != nil {
				return err
			}
			last = now
		}
		var sample <-chan time.Time
		if len(now) > 0 {
			sample = time.After(PullSampleInterval)
		}
		select {
		case <-changed:
		case <-sample:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
}
