package images

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/registry"
)

// enableDeltas lets pulls use the deltas in registries, and report what they have saved or missed.
func (s *Store) enableDeltas() {
	s.cfg.Registry.Local.Deltas = &registry.Deltas{Content: s.client.ContentStore(), Release: s.releaseContent, FindLayer: s.FindLayer}
	s.cfg.Registry.OnEvent = s.cfg.OnEvent
	s.pulls.onPulled = func(img *Image, pull host.Pull) *Image {
		if pull.Saved > 0 {
			s.cfg.OnEvent(host.Event{Reason: host.ReasonImagePatched, Message: fmt.Sprintf("image %s: %s", pull.Name, pull.Cost())})
		}
		pulled := *img
		pulled.pull = pull
		return &pulled
	}
}

// releaseContent takes content out of the lease of ctx, and collects. What it cannot release ends with that lease.
func (c *catalog) releaseContent(ctx context.Context, sum digest.Digest) {
	id, _ := leases.FromContext(ctx)
	resource := leases.Resource{ID: sum.String(), Type: "content"}
	if c.client.LeasesService().DeleteResource(ctx, leases.Lease{ID: id}, resource) == nil {
		c.collectGarbage(ctx)
	}
}

// ApplyDelta implements host.DeltaApplier.
func (s *Store) ApplyDelta(ctx context.Context, delta io.Reader, layer string, size int64) error {
	ctx, release, err := s.pushes.hold(ctx, host.ArchiveRepository)
	if err != nil {
		return err
	}
	defer release()
	cs, target, ref := s.client.ContentStore(), ocispec.Descriptor{Digest: digest.Digest(layer), Size: size}, "patched-"+layer
	// Resuming would compute the same bytes again, and a power cut may have spoiled those that were written.
	abort := func() error { return ignoreNotFound(cs.Abort(context.WithoutCancel(ctx), ref)) }
	if err := abort(); err != nil {
		return err
	}
	r, err := deltas.OpenLayer(ctx, cs, delta, target)
	if err != nil {
		return err
	}
	defer r.Close()
	if err := content.WriteBlob(ctx, cs, ref, r, target); err != nil {
		return errors.Join(fmt.Errorf("apply the delta for layer %s: %w", layer, err), abort())
	}
	return nil
}
