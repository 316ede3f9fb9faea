package containerd

import (
	"context"

	"warren.io/warren/runtime/internal/volume/blocks"
)

// CaptureVolume finds the blocks of a volume that differ from a base, while its tasks keep running.
func (v *taskVolumes) CaptureVolume(ctx context.Context, id string, o blocks.Options) (blocks.Result, error) {
	return v.snapshots.Capture(ctx, id, o)
}
