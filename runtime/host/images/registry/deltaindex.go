package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/deltas"
)

// The deltas to an image are the layers of a manifest of their own, the delta index. Its tag follows from the image's
// digest, as that of a signature by cosign does, since many registries lack the API for referrers.
//
// A delta between tar archives names diff IDs.
const (
	annotationLayer = "io.warren.delta.layer" // on a delta: the digest of its result
	annotationBase  = "io.warren.delta.base"  // on a delta: the digest of the layer that it needs
	// annotationFrom, on an index, lists the digests of the configurations of the versions that it was made for. It
	// tells a node whether a delta is missing because it would save too little.
	annotationFrom    = "io.warren.delta.from"
	annotationHistory = "io.warren.delta.history" // on the layer of an index that is no delta, but a history

	deltaSuffix = ".delta"
	// lastDeltaTag is a second tag of the index that was pushed last.
	lastDeltaTag = "latest" + deltaSuffix
	// basesTag names a manifest with the layers of the versions in the history.
	basesTag = "bases" + deltaSuffix

	maxDeltaIndex = 256 << 10
)

func deltaTag(image digest.Digest) string {
	return image.Algorithm().String() + "-" + image.Encoded() + deltaSuffix
}

// readJSON fetches and verifies a document of at most limit bytes.
func readJSON[T any](ctx context.Context, from remotes.Fetcher, d ocispec.Descriptor, limit int64) (document T, _ error) {
	if d.Size > limit || d.Digest.Validate() != nil {
		return document, fmt.Errorf("%.80s is no digest, or has more than %d bytes", d.Digest, limit)
	}
	r, err := from.Fetch(ctx, d)
	if err != nil {
		return document, err
	}
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(r, d.Size))
	if err != nil {
		return document, err
	}
	if d.Digest.Algorithm().FromBytes(data) != d.Digest {
		return document, fmt.Errorf("%s: digest mismatch", d.Digest)
	}
	return document, json.Unmarshal(data, &document)
}

// publishedDelta is an entry of a delta index.
type publishedDelta struct {
	blob        ocispec.Descriptor
	layer, base digest.Digest
}

// deltasIn returns the well-formed entries of an index. It drops their other fields: nothing signs the index, so it
// must not send a node to some URL.
func deltasIn(index ocispec.Manifest) (all []publishedDelta) {
	for _, d := range index.Layers {
		delta := publishedDelta{
			blob:  ocispec.Descriptor{MediaType: d.MediaType, Digest: d.Digest, Size: d.Size},
			layer: digest.Digest(d.Annotations[annotationLayer]), base: digest.Digest(d.Annotations[annotationBase]),
		}
		hasDigests := d.Digest.Validate() == nil && delta.layer.Validate() == nil && delta.base.Validate() == nil
		if d.MediaType == deltas.MediaType && d.Size > 0 && hasDigests {
			all = append(all, delta)
		}
	}
	return all
}

func (d publishedDelta) descriptor() ocispec.Descriptor {
	d.blob.Annotations = map[string]string{annotationLayer: d.layer.String(), annotationBase: d.base.String()}
	return d.blob
}

// cheapest returns the delta that a node takes among some to a layer. One that gives only the archive has to save a
// further tenth of the layer, since the archive takes more room than the blob.
func cheapest(deltas []publishedDelta, layer ocispec.Descriptor) publishedDelta {
	price := func(d publishedDelta) int64 {
		if d.layer != layer.Digest {
			return d.blob.Size + layer.Size/10
		}
		return d.blob.Size
	}
	return slices.MinFunc(deltas, func(a, b publishedDelta) int { return cmp.Compare(price(a), price(b)) })
}
