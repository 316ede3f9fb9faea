// Package standin identifies the layers of a node by their diff IDs, the digests of their tar archives.
//
// A stand-in is a blob that has the content of a layer in another compression, and takes its place in one manifest.
// So an image that lies about a diff ID misleads only itself.
package standin

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Find returns a blob that has the content with a diff ID, in any compression. Its media type says which. The error
// is errdefs.ErrNotFound if there is none.
//
// This node has computed the diff ID. What the images in all claim only says which blobs are worth reading.
func Find(ctx context.Context, cs content.Store, all images.Store, diffID digest.Digest) (ocispec.Descriptor, error) {
	if err := diffID.Validate(); err != nil {
		return ocispec.Descriptor{}, fmt.Errorf("diff ID %.100q: %w", diffID, err)
	}
	candidates := []digest.Digest{diffID}
	_ = cs.Walk(ctx, func(i content.Info) error { // a new store has no list at all
		candidates = append(candidates, i.Digest)
		return nil
	}, fmt.Sprintf("labels.%q==%s", labels.LabelUncompressed, diffID))
	for _, sum := range candidates {
		if blob, err := verify(ctx, cs, sum, diffID); err == nil {
			return blob, nil
		}
	}
	list, err := all.List(ctx) // containerd labels only the blobs that it has unpacked
	if err != nil {
		return ocispec.Descriptor{}, fmt.Errorf("list images: %w", err)
	}
	for _, img := range list {
		for _, l := range layersOf(ctx, cs, img.Target) {
			if l.diffID != diffID {
				continue
			}
			if blob, err := verify(ctx, cs, l.Digest, diffID); err == nil {
				return blob, nil
			}
		}
	}
	return ocispec.Descriptor{}, fmt.Errorf("layer %s: %w", diffID, errdefs.ErrNotFound)
}

// verify describes a blob if it has a diff ID. It reads a compressed blob once: containerd keeps the result in a label.
func verify(ctx context.Context, cs content.Store, sum, diffID digest.Digest) (ocispec.Descriptor, error) {
	blob, err := describe(ctx, cs, sum)
	if err != nil {
		return blob, err
	}
	got, err := images.GetDiffID(ctx, cs, blob)
	if err == nil && got != diffID {
		err = fmt.Errorf("wrong diff id: blob %s has %s, not %s", sum, got, diffID)
	}
	return blob, err
}

var mediaTypes = map[compression.Compression]string{
	compression.Uncompressed: ocispec.MediaTypeImageLayer,
	compression.Gzip:         ocispec.MediaTypeImageLayerGzip,
	compression.Zstd:         ocispec.MediaTypeImageLayerZstd,
}

// describe takes the media type of a blob from its first bytes, since a manifest may lie about it.
func describe(ctx context.Context, cs content.Store, sum digest.Digest) (ocispec.Descriptor, error) {
	info, err := cs.Info(ctx, sum)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	blob := ocispec.Descriptor{Digest: sum, Size: info.Size}
	r, err := cs.ReaderAt(ctx, blob)
	if err != nil {
		return blob, err
	}
	defer r.Close()
	if r.Size() != info.Size { // a crash has cut it
		return blob, fmt.Errorf("%s has %d of %d bytes", sum, r.Size(), info.Size)
	}
	var head [10]byte
	n, err := r.ReadAt(head[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return blob, err
	}
	blob.MediaType = mediaTypes[compression.DetectCompression(head[:n])]
	return blob, nil
}

// layer is what a manifest and its configuration say about a layer.
type layer struct {
	ocispec.Descriptor
	diffID, manifest digest.Digest
}

// layersOf returns the layers of those variants of an image whose manifests and configurations are here.
func layersOf(ctx context.Context, cs content.Store, target ocispec.Descriptor) (all []layer) {
	_ = images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		parts, _ := images.Children(ctx, cs, d)
		if !images.IsManifestType(d.MediaType) || len(parts) == 0 {
			return parts, nil
		}
		if diffIDs, _ := images.RootFS(ctx, cs, parts[0]); len(diffIDs) == len(parts)-1 {
			for i, diffID := range diffIDs {
				all = append(all, layer{parts[1+i], diffID, d.Digest})
			}
		}
		return nil, nil
	}), target)
	return all
}
