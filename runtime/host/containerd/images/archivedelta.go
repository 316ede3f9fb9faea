package images

import (
	"context"
	"io"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
)

// ApplyDelta implements host.DeltaApplier.
func (s *Store) ApplyDelta(ctx context.Context, delta io.Reader, layer string, size int64) error {
	ctx, release, err := s.pushes.hold(ctx, host.ArchiveRepository)
	if err != nil {
		return err
	}
	defer release()
	// A power cut may have spoiled what applyDelta has written before, and a bundle has no second try.
	if err := ignoreNotFound(s.client.ContentStore().Abort(ctx, "patched-"+layer)); err != nil {
		return err
	}
	return s.applyDelta(ctx, delta, ocispec.Descriptor{Digest: digest.Digest(layer), Size: size}, nil)
}
