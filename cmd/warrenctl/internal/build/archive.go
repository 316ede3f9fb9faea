package build

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/policy/imagechoice"
)

// saved has the files of an archive of docker save, by name. All builders write that format, and one platform at a time.
type saved map[string]*io.SectionReader

func readSaved(f *os.File) (saved, error) {
	archive, err := whole(f)
	if err != nil {
		return nil, err
	}
	files, links, r := saved{}, map[string]string{}, tar.NewReader(archive)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		start, _ := archive.Seek(0, io.SeekCurrent) // it cannot fail
		files[path.Clean(h.Name)] = io.NewSectionReader(archive, start, h.Size)
		if h.Typeflag == tar.TypeSymlink { // a layer that the image has twice
			links[path.Clean(h.Name)] = path.Join(path.Dir(h.Name), h.Linkname)
		}
	}
	for name, target := range links {
		files[name] = files[target]
	}
	return files, nil
}

func whole(f *os.File) (*io.SectionReader, error) {
	size, err := f.Seek(0, io.SeekEnd)
	return io.NewSectionReader(f, 0, size), err
}

func (s saved) open(name string) (*io.SectionReader, error) {
	f := s[path.Clean(name)]
	if f == nil {
		return nil, fmt.Errorf("the builder's archive lacks %s", name)
	}
	return io.NewSectionReader(f, 0, f.Size()), nil
}

func (s saved) decode(name string, into any) error {
	f, err := s.open(name)
	if err != nil {
		return err
	}
	return json.NewDecoder(f).Decode(into)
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
	files, err := readSaved(f)
	if err != nil {
		return err
	}
	var images []struct {
		Config string
		Layers []string
	}
	if err := files.decode("manifest.json", &images); err != nil || len(images) != 1 {
		return errors.Join(errors.New("the builder's archive does not have one image"), err)
	}
	var config ocispec.Platform
	if err := files.decode(images[0].Config, &config); err != nil {
		return err
	}
	parts := append(strings.Split(platform, "/"), "")
	wanted := ocispec.Platform{OS: parts[0], Architecture: parts[1], Variant: parts[2]}
	if config.OS != wanted.OS || config.Architecture != wanted.Architecture {
		return fmt.Errorf("the builder has made an image for %s/%s instead", config.OS, config.Architecture)
	}
	manifest := ocispec.Manifest{Versioned: version, MediaType: ocispec.MediaTypeImageManifest, Layers: []ocispec.Descriptor{}}
	manifest.Config = l.blob(ocispec.MediaTypeImageConfig, files[path.Clean(images[0].Config)])
	for _, name := range images[0].Layers {
		layer, err := files.open(name)
		if err != nil {
			return err
		}
		manifest.Layers = append(manifest.Layers, l.blob(layerType(layer), layer))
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
