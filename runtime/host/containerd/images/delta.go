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
	"warren.io/warren/runtime/host/containerd/registry"
	"warren.io/warren/runtime/internal/layerdelta"
)

// enableDeltas lets pulls use the deltas in registries, and report what they have saved.
func (s *Store) enableDeltas() {
	s.cfg.Registry.Local.Deltas = &registry.Deltas{
		Content: s.client.ContentStore(), Release: s.releaseContent,
		OnInvalid: func(image string, err error) {
			message := fmt.Sprintf("image %s: a layer is downloaded whole, since its delta has failed: %v", image, err)
			s.cfg.OnEvent(host.Event{Warning: true, Reason: host.ReasonDeltaInvalid, Message: message})
		},
	}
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

// applyDelta stores the layer that a delta gives, under the lease of ctx. An error is a layerdelta.ErrInvalid if the
// delta is wrong, or if its base is not here. wrote, which may be nil, hears of the progress.
func (c *catalog) applyDelta(ctx context.Context, delta io.Reader, layer ocispec.Descriptor, wrote func(n int)) error {
	cs := c.client.ContentStore()
	r, err := layerdelta.OpenLayer(ctx, cs, delta, layer)
	if err != nil {
		return err
	}
	defer r.Close()
	from := io.Reader(r)
	if wrote != nil {
		from = io.TeeReader(r, progressWriter(wrote))
	}
	ref := "patched-" + layer.Digest.String()
	if err := content.WriteBlob(ctx, cs, ref, from, layer); err != nil {
		// Applying the delta again is as fast as resuming, which has to compute the same bytes.
		aborted := ignoreNotFound(cs.Abort(context.WithoutCancel(ctx), ref))
		return errors.Join(fmt.Errorf("apply the delta for layer %s: %w", layer.Digest, err), aborted)
	}
	return nil
}

type progressWriter func(n int)

// Write implements io.Writer.
func (w progressWriter) Write(p []byte) (int, error) {
	w(len(p))
	return len(p), nil
}
