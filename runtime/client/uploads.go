package client

import (
	"context"
	"io"
	"slices"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/layerdelta"
)

// ImportUpload imports the image of a large directory. It sends only the parts that the node lacks.
func (h Host) ImportUpload(ctx context.Context, image *upload.Image) error {
	has := map[string]bool{}
	for some := range slices.Chunk(image.Parts(), layerdelta.MaxDigests) {
		found, err := h.Layers().Find(ctx, &rpc.FindLayersRequest{Digests: some})
		if err != nil {
			return h.conn.explain(ctx, err)
		}
		for asked, layer := range found.GetLayers() {
			has[asked] = layer.GetDigest() == asked
		}
	}
	archive, w := io.Pipe()
	defer archive.Close()
	go func() { _ = w.CloseWithError(image.WriteArchive(w, func(digest string) bool { return has[digest] })) }()
	_, err := h.ImportImage(ctx, archive, host.ImportOptions{})
	return err
}
