package client

import (
	"context"
	"io"
	"slices"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
)

// MissingParts returns the digests of those parts of a large directory that the node lacks.
func (h Host) MissingParts(ctx context.Context, image *upload.Image) (map[string]bool, error) {
	missing := map[string]bool{}
	for some := range slices.Chunk(image.Parts(), deltas.MaxDigests) {
		found, err := h.Layers().Find(ctx, &rpc.FindLayersRequest{Digests: some, Exact: true})
		if err != nil {
			return nil, h.conn.explain(ctx, err)
		}
		for _, digest := range some {
			if found.GetLayers()[digest].GetDigest() != digest {
				missing[digest] = true
			}
		}
	}
	return missing, nil
}

// ImportUpload imports the image of a large directory, of which it sends only the missing parts.
func (h Host) ImportUpload(ctx context.Context, image *upload.Image, missing map[string]bool) error {
	archive, w := io.Pipe()
	defer archive.Close()
	go func() {
		_ = w.CloseWithError(image.WriteArchive(w, func(digest string) bool { return !missing[digest] }))
	}()
	_, err := h.ImportImage(ctx, archive, host.ImportOptions{})
	return err
}
