package images

import (
	"testing"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestHugeConfigurationIsNotFetched(t *testing.T) {
	huge := ocispec.Descriptor{MediaType: ocispec.MediaTypeImageConfig, Size: 1 << 30}
	if _, err := new(puller).trackProgress(nil, nil).Handle(t.Context(), huge); err == nil {
		t.Error("it was accepted")
	}
	huge.MediaType = ocispec.MediaTypeImageLayerGzip
	if err := checkMetadataSize(huge); err != nil {
		t.Errorf("a layer: %v", err)
	}
}
