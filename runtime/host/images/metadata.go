package images

import (
	"fmt"

	"github.com/containerd/containerd/v2/core/images"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// maxMetadata is four times what registries accept for a manifest.
const maxMetadata = 16 << 20

// checkMetadataSize refuses a huge index, manifest or configuration, which containerd would read into memory.
func checkMetadataSize(d ocispec.Descriptor) error {
	isMetadata := images.IsIndexType(d.MediaType) || images.IsManifestType(d.MediaType) || images.IsConfigType(d.MediaType)
	if isMetadata && d.Size > maxMetadata {
		return fmt.Errorf("the image's manifest or configuration has %d bytes; at most %d MiB are allowed",
			d.Size, maxMetadata>>20)
	}
	return nil
}
