package standin

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
)

const (
	// AnnotationRestore, on an entry of an archive's index, says that an import is to call Restore for it. Its value is
	// the digest that the image gets back.
	AnnotationRestore = "io.warren.standin.restore"
	// annotationOriginal, in a manifest or an index that Rewrite has made, has the one that it replaces, in base64.
	annotationOriginal = "io.warren.standin.original"
)

// document is a manifest or an index.
type document struct {
	SchemaVersion int                  `json:"schemaVersion"`
	MediaType     string               `json:"mediaType,omitempty"`
	Config        ocispec.Descriptor   `json:"config,omitzero"`
	Layers        []ocispec.Descriptor `json:"layers,omitempty"`
	Manifests     []ocispec.Descriptor `json:"manifests,omitempty"`
	Annotations   map[string]string    `json:"annotations,omitempty"`
}

// read returns an empty document for a variant that is not here.
func read(ctx context.Context, cs content.Store, d ocispec.Descriptor) (doc document, data []byte, err error) {
	if data, err = content.ReadBlob(ctx, cs, d); errdefs.IsNotFound(err) {
		return doc, nil, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &doc)
	}
	return doc, data, err
}

// replace stores other content for a descriptor.
func replace(ctx context.Context, cs content.Store, d ocispec.Descriptor, data []byte) (ocispec.Descriptor, error) {
	d.Digest, d.Size, d.Data = digest.FromBytes(data), int64(len(data)), nil
	return d, content.WriteBlob(ctx, cs, "rewritten-"+d.Digest.String(), bytes.NewReader(data), d)
}

func sameDigests(a, b []ocispec.Descriptor) bool {
	return slices.EqualFunc(a, b, func(x, y ocispec.Descriptor) bool { return x.Digest == y.Digest })
}

// Rewrite stores an ordinary image that has some stand-ins as its layers, for an archive that any program can import.
// It has the same configuration and files as the target, and another digest. The context needs a lease.
func (b Blobs) Rewrite(ctx context.Context, cs content.Store, target ocispec.Descriptor) (ocispec.Descriptor, error) {
	doc, original, err := read(ctx, cs, target)
	if err != nil {
		return target, err
	}
	before := slices.Concat(doc.Layers, doc.Manifests)
	for i, l := range doc.Layers {
		if blob, ok := b[l.Digest]; ok {
			doc.Layers[i] = blob
		}
	}
	for i, m := range doc.Manifests {
		if doc.Manifests[i], err = b.Rewrite(ctx, cs, m); err != nil {
			return target, err
		}
	}
	if sameDigests(before, slices.Concat(doc.Layers, doc.Manifests)) {
		return target, nil
	}
	meta.SetEntry(&doc.Annotations, annotationOriginal, base64.StdEncoding.EncodeToString(original))
	data, err := json.Marshal(doc)
	if err != nil {
		return target, err
	}
	target.Annotations = maps.Clone(target.Annotations)
	meta.SetEntry(&target.Annotations, AnnotationRestore, target.Digest.String())
	return replace(ctx, cs, target, data)
}

var errOtherImage = errors.New("the original manifest in the archive is that of another image")

// Restore undoes Rewrite, so that tasks find the image by its digest. It leaves any other image as it is.
func Restore(ctx context.Context, cs content.Store, target ocispec.Descriptor) (ocispec.Descriptor, error) {
	if target.Annotations[AnnotationRestore] == "" {
		return target, nil
	}
	doc, _, err := read(ctx, cs, target)
	if err != nil || doc.Annotations[annotationOriginal] == "" {
		return target, err
	}
	for i, m := range doc.Manifests {
		if doc.Manifests[i], err = Restore(ctx, cs, m); err != nil {
			return target, err
		}
	}
	var original document
	data, err := base64.StdEncoding.DecodeString(doc.Annotations[annotationOriginal])
	if err != nil || json.Unmarshal(data, &original) != nil {
		return target, errOtherImage
	}
	hasSameFiles := original.Config.Digest == doc.Config.Digest && len(original.Layers) == len(doc.Layers)
	if !hasSameFiles || !sameDigests(original.Manifests, doc.Manifests) {
		return target, errOtherImage
	}
	target.Annotations = maps.Clone(target.Annotations)
	delete(target.Annotations, AnnotationRestore)
	if target, err = replace(ctx, cs, target, data); err != nil || !images.IsManifestType(target.MediaType) {
		return target, err
	}
	for i, l := range layersOf(ctx, cs, target) {
		if has(ctx, cs, l.Digest) {
			continue
		}
		if _, err := l.link(ctx, cs, doc.Layers[i].Digest); err != nil && !errdefs.IsNotFound(err) { // unpacking reports those
			return target, err
		}
	}
	return target, nil
}
