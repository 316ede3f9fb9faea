package ociarchive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/errdefs"
	"github.com/containerd/log"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/images/standin"
)

// ImageSet has the images of several archives in a directory, with each blob once, where an OCI layout has it. It needs no node.
type ImageSet struct {
	content content.Store
	images  []ocispec.Descriptor
	// originals has the digests that images had before their export has rewritten them.
	originals map[digest.Digest]string
}

// Blob is a manifest, configuration or layer.
type Blob struct {
	Digest  string
	Size    int64
	Layer   bool
	Present bool // false for a layer that the archive lacks
}

// ErrNoName means that an archive does not name its image.
var ErrNoName = errors.New("does not name its image")

// NewImageSet returns a set in an empty directory. It is for programs that are not a node: it silences the warnings of containerd.
func NewImageSet(dir string) (*ImageSet, error) {
	log.L.Logger.SetOutput(io.Discard) // not by its level: package compose reads the warnings of this logger
	s, err := local.NewStore(dir)
	return &ImageSet{content: s}, err
}

// Add adds the images of an archive, which may be compressed, and returns their names. If the archive has one image, name can rename it.
func (c *ImageSet) Add(ctx context.Context, from io.Reader, name string) (names []string, err error) {
	plain, err := Decompress(from)
	if err != nil {
		return nil, err
	}
	defer func() { _ = plain.Close() }()
	target, err := archive.ImportIndex(ctx, c.content, plain)
	if err != nil {
		return nil, err
	}
	var index ocispec.Index
	if err := c.read(ctx, target, &index); err != nil {
		return nil, err
	}
	found, err := NamesIn(index.Manifests, name, platforms.All)
	if err != nil {
		return nil, err
	}
	for _, img := range found {
		if strings.HasPrefix(img.Name, "sha256:") {
			return nil, ErrNoName
		}
		d := img.Target
		d.Annotations = map[string]string{images.AnnotationImageName: img.Name, ocispec.AnnotationRefName: img.Name[strings.LastIndex(img.Name, ":")+1:]}
		if original := img.Target.Annotations[standin.AnnotationRestore]; original != "" {
			meta.SetEntry(&c.originals, d.Digest, original)
		}
		c.images = slices.DeleteFunc(c.images, func(o ocispec.Descriptor) bool { return o.Annotations[images.AnnotationImageName] == img.Name })
		c.images = append(c.images, d)
		c.KeepDigest(img.Name)
		names = append(names, img.Name)
	}
	return names, nil
}

func (c *ImageSet) read(ctx context.Context, d ocispec.Descriptor, into any) error {
	data, err := content.ReadBlob(ctx, c.content, d)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// Index returns the index.json of an OCI layout with all images.
func (c *ImageSet) Index() ([]byte, error) {
	return json.Marshal(ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageIndex, Manifests: c.images})
}

// Blobs returns everything that the images consist of, each blob once, layers last. Variants that the archives lack are left out.
func (c *ImageSet) Blobs(ctx context.Context) ([]Blob, error) {
	var descriptions, layers []Blob
	seen := map[digest.Digest]bool{}
	err := images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if seen[d.Digest] {
			return nil, images.ErrSkipDesc
		}
		seen[d.Digest] = true
		_, err := c.content.Info(ctx, d.Digest)
		part := Blob{Digest: d.Digest.String(), Size: d.Size, Layer: images.IsLayerType(d.MediaType), Present: err == nil}
		switch {
		case err != nil && !errdefs.IsNotFound(err):
			return nil, err
		case part.Layer:
			layers = append(layers, part)
			return nil, nil
		case err != nil && images.IsManifestType(d.MediaType):
			return nil, images.ErrSkipDesc
		case err != nil:
			return nil, fmt.Errorf("the archive lacks %s", d.Digest)
		}
		descriptions = append(descriptions, part)
		return images.Children(ctx, c.content, d)
	}), c.images...)
	return append(descriptions, layers...), err
}

// Open opens a blob.
func (c *ImageSet) Open(ctx context.Context, sum string) (io.ReadCloser, error) {
	at, err := c.content.ReaderAt(ctx, ocispec.Descriptor{Digest: digest.Digest(sum)})
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{content.NewReader(at), at}, nil
}

// NameAnnotation has the name of an image in an index.
const NameAnnotation = images.AnnotationImageName

// KeepDigest makes sure that a name with a digest finds its image at the site, although a node has exported that with
// layers in another compression. Other such images keep their new digest, since every node can pass them on.
func (c *ImageSet) KeepDigest(image string) {
	for _, d := range c.images {
		if original := c.originals[d.Digest]; original != "" && original == PinnedDigest(image, "") {
			d.Annotations[standin.AnnotationRestore] = original
		}
	}
}

// digestAtSite returns the digest that an image of the set has once it is imported.
func digestAtSite(d ocispec.Descriptor) string {
	return cmp.Or(d.Annotations[standin.AnnotationRestore], d.Digest.String())
}

// Has reports whether an image is there, by name or digest.
func (c *ImageSet) Has(image string) bool {
	name, err := FullName(image, "")
	pinned := PinnedDigest(image, "")
	return err == nil && slices.ContainsFunc(c.images, func(d ocispec.Descriptor) bool {
		return d.Annotations[NameAnnotation] == name || pinned != "" && digestAtSite(d) == pinned
	})
}

// Digest returns the digest of the image with a full name, or "".
func (c *ImageSet) Digest(name string) string {
	for _, d := range c.images {
		if d.Annotations[NameAnnotation] == name {
			return digestAtSite(d)
		}
	}
	return ""
}
