package images

import (
	"context"
	"fmt"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	dirupload "warren.io/warren/runtime/compose/upload"
)

// isUpload reports whether an image has the parts of a directory, for any platform and never unpacked.
func (c *catalog) isUpload(ctx context.Context, img images.Image) bool {
	var manifest ocispec.Manifest
	return img.Target.MediaType == ocispec.MediaTypeImageManifest && c.readJSON(ctx, img.Target, &manifest) == nil &&
		manifest.ArtifactType == dirupload.MediaTypeImage
}

// ReadPart returns a part of such an image.
func (s *Store) ReadPart(ctx context.Context, sum digest.Digest) ([]byte, error) {
	ctx = s.scoped(ctx)
	info, err := s.client.ContentStore().Info(ctx, sum)
	if err != nil {
		return nil, err
	}
	if info.Size > dirupload.MaxSealedPart {
		return nil, fmt.Errorf("it has %d bytes", info.Size)
	}
	return content.ReadBlob(ctx, s.client.ContentStore(), ocispec.Descriptor{Digest: sum, Size: info.Size})
}
