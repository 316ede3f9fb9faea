package images

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/containerd/v2/core/content"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/internal/layerdelta"
)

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
