package images

import (
	"archive/tar"
	"context"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/machine/gauge"
)

// blockSize is the unit in which file systems commonly give out space.
const blockSize = 4096

// Measure returns at least how much a layer takes when it is unpacked. It writes nothing, and reads no further than
// the layer is here and intact, or than the whole disk could hold.
func (d imageDisk) Measure(ctx context.Context, from content.Provider, layer ocispec.Descriptor) (size diskSize) {
	blob, err := from.ReaderAt(ctx, layer)
	if err != nil {
		return size
	}
	defer blob.Close()
	plain, err := compression.DecompressStream(content.NewReader(blob))
	if err != nil {
		return size
	}
	defer plain.Close()
	space, _ := gauge.Storage(d.Dir)
	for files := tar.NewReader(plain); size.Bytes <= space.Size && ctx.Err() == nil; {
		h, err := files.Next()
		if err != nil {
			break
		}
		switch h.Typeflag {
		case tar.TypeLink:
		case tar.TypeDir:
			size = size.Plus(diskSize{blockSize, 1})
		default:
			const huge = 1 << 50 // a header may claim any size
			size = size.Plus(diskSize{(min(h.Size, huge) + blockSize - 1) / blockSize * blockSize, 1})
		}
	}
	return size
}
