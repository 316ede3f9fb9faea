package images

import (
	"context"
	"testing"

	"github.com/go-logr/logr"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// An image is refused for the size of its blobs, then for that of its files, and fits at the third try.
func TestManifestsOutlastRefusalsForRoom(t *testing.T) {
	for mediaType, want := range map[string]int{
		ocispec.MediaTypeImageIndex: 8, ocispec.MediaTypeImageConfig: 8, ocispec.MediaTypeImageLayerGzip: 2,
	} {
		ledger, downloads := openRetryLedger("", logr.Discard()), 0
		blob := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromString("blob"), Size: 10 << 10}
		for range 20 {
			ctx, _ := ledger.Begin(t.Context(), "web:1")
			_ = fetchWithinBudget(ctx, blob, func() int64 { return 0 }, func(ctx context.Context) error {
				downloads++
				ctx.Value(meterKey{}).(*budgetMeter).charge(int(blob.Size))
				return nil
			})
		}
		if downloads != want {
			t.Errorf("%s was downloaded %d times, want %d", mediaType, downloads, want)
		}
	}
}
