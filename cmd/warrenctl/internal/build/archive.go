package build

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/imagetar"
	"warren.io/warren/runtime/policy/imagechoice"
)

func whole(f *os.File) (*io.SectionReader, error) {
	size, err := f.Seek(0, io.SeekEnd)
	return io.NewSectionReader(f, 0, size), err
}

// layout writes images with several platforms as an OCI archive. The digest of one depends only on its configurations and
// layers, so it is known before the import, and is the same for each site. After an error, nothing more is written.
type layout struct {
	w        *tar.Writer
	images   []ocispec.Descriptor
	variants []ocispec.Descriptor // of the next image
	written  map[digest.Digest]bool
	err      error
}

func newLayout(to io.Writer) *layout {
	return &layout{w: tar.NewWriter(to), written: map[digest.Digest]bool{}}
}

// add adds the image of an archive as the variant for a platform.
func (l *layout) add(f *os.File, platform string) error {
	saved, err := whole(f)
	if err != nil {
		return err
	}
	files, err := imagetar.Read(saved)
	if err != nil {
		return err
	}
	var images []imagetar.DockerImage // all builders write that format, and one platform at a time
	if err := files.Decode(imagetar.DockerManifest, &images); err != nil || len(images) != 1 {
		return errors.Join(errors.New("the builder's archive does not have one image"), err)
	}
	var config ocispec.Platform
	if err := files.Decode(images[0].Config, &config); err != nil {
		return err
	}
	parts := append(strings.Split(platform, "/"), "")
	wanted := ocispec.Platform{OS: parts[0], Architecture: parts[1], Variant: parts[2]}
	if config.OS != wanted.OS || config.Architecture != wanted.Architecture {
		return fmt.Errorf("the builder has made an image for %s/%s instead", config.OS, config.Architecture)
	}
	manifest := ocispec.Manifest{Versioned: version, MediaType: ocispec.MediaTypeImageManifest, Layers: []ocispec.Descriptor{}}
	configFile, _ := files.Find(images[0].Config) // it was just decoded
	manifest.Config = l.blob(ocispec.MediaTypeImageConfig, configFile.Open())
	for _, name := range images[0].Layers {
		layer, err := files.Find(name)
		if err != nil {
			return err
		}
		manifest.Layers = append(manifest.Layers, l.blob(layerType(layer.Open()), layer.Open()))
	}
	variant := l.blob(manifest.MediaType, encoded(manifest))
	variant.Platform = &wanted
	l.variants = append(l.variants, variant)
	return l.err
}

var version = specs.Versioned{SchemaVersion: 2}

// layerType looks at the first bytes, since Docker saves layers compressed if containerd stores its images.
func layerType(layer io.ReaderAt) string {
	var start [4]byte
	switch _, _ = layer.ReadAt(start[:], 0); {
	case string(start[:2]) == "\x1f\x8b":
		return ocispec.MediaTypeImageLayerGzip
	case string(start[:]) == "\x28\xb5\x2f\xfd":
		return ocispec.MediaTypeImageLayerZstd
	}
	return ocispec.MediaTypeImageLayer
}

// nameAnnotation holds the full name of an image in an archive.
const nameAnnotation = "io.containerd.image.name"

// endImage makes an image of the variants that were added since the last one, and returns its digest.
func (l *layout) endImage(name string) string {
	image := l.blob(ocispec.MediaTypeImageIndex, indexOf(l.variants))
	image.Annotations = map[string]string{nameAnnotation: name, imagechoice.AnnotationAllPlatforms: "true"}
	l.images, l.variants = append(l.images, image), nil
	return image.Digest.String()
}

// finish completes the archive.
func (l *layout) finish() error {
	l.file(ocispec.ImageLayoutFile, encoded(ocispec.ImageLayout{Version: ocispec.ImageLayoutVersion}))
	l.file(ocispec.ImageIndexFile, indexOf(l.images))
	return errors.Join(l.err, l.w.Close())
}

func indexOf(manifests []ocispec.Descriptor) *io.SectionReader {
	return encoded(ocispec.Index{Versioned: version, MediaType: ocispec.MediaTypeImageIndex, Manifests: manifests})
}

func (l *layout) blob(mediaType string, content *io.SectionReader) ocispec.Descriptor {
	sum, err := digest.FromReader(io.NewSectionReader(content, 0, content.Size()))
	if l.err = errors.Join(l.err, err); l.err == nil && !l.written[sum] {
		l.written[sum] = true
		l.file("blobs/sha256/"+sum.Encoded(), content)
	}
	return ocispec.Descriptor{MediaType: mediaType, Digest: sum, Size: content.Size()}
}

func (l *layout) file(name string, content *io.SectionReader) {
	if l.err == nil {
		l.err = l.w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: content.Size()})
	}
	if l.err == nil {
		_, l.err = io.Copy(l.w, io.NewSectionReader(content, 0, content.Size()))
	}
}

func encoded[T ocispec.Manifest | ocispec.Index | ocispec.ImageLayout](document T) *io.SectionReader {
	text, _ := json.Marshal(document) // these types always encode
	return io.NewSectionReader(bytes.NewReader(text), 0, int64(len(text)))
}
