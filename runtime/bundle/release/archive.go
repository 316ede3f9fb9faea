package release

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store/durable"
)

// maxArchive limits the size of a release file, which is read into memory.
const maxArchive = 2 * MaxProgram

// annotationName is where containerd and Docker look for the name of an image in an archive.
const annotationName = "io.containerd.image.name"

// layout has the files of an OCI image layout by name.
type layout map[string][]byte

func blobName(d digest.Digest) string {
	return path.Join(ocispec.ImageBlobsDir, d.Algorithm().String(), d.Encoded())
}

func (l layout) add(mediaType string, data []byte) ocispec.Descriptor {
	d := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
	l[blobName(d.Digest)] = data
	return d
}

func (l layout) blob(d digest.Digest) ([]byte, error) {
	if d.Validate() != nil || digest.FromBytes(l[blobName(d)]) != d {
		return nil, fmt.Errorf("%w: part %.19s is missing or has changed; copy the file again", ErrDamaged, d)
	}
	return l[blobName(d)], nil
}

func (l layout) open(d digest.Digest) (io.ReadCloser, error) {
	data, err := l.blob(d)
	return io.NopCloser(bytes.NewReader(data)), err
}

// encode is for documents of strings and numbers, which cannot fail.
func encode(document any) []byte {
	data, _ := json.Marshal(document)
	return data
}

var schema = specs.Versioned{SchemaVersion: 2}

func (l layout) addVariant(arch string, v *Variant) ocispec.Descriptor {
	platform := ocispec.Platform{OS: "linux", Architecture: arch}
	config := ocispec.Image{
		Platform: platform,
		Config:   ocispec.ImageConfig{Labels: map[string]string{labelEnvelope: string(encode(v.Envelope))}},
		RootFS:   ocispec.RootFS{Type: "layers", DiffIDs: []digest.Digest{v.Layer.DiffID}},
	}
	d := l.add(ocispec.MediaTypeImageManifest, encode(ocispec.Manifest{
		Versioned: schema, MediaType: ocispec.MediaTypeImageManifest,
		Config: l.add(ocispec.MediaTypeImageConfig, encode(config)),
		Layers: []ocispec.Descriptor{l.add(v.Layer.MediaType, v.Layer.Data)},
	}))
	d.Platform = &platform
	return d
}

// Write writes the release as an OCI archive, and sets its digest. The same release gives the same bytes.
func (r *Release) Write(to io.Writer) error {
	files := layout{ocispec.ImageLayoutFile: encode(ocispec.ImageLayout{Version: ocispec.ImageLayoutVersion})}
	index := ocispec.Index{Versioned: schema, MediaType: ocispec.MediaTypeImageIndex, Annotations: map[string]string{
		annotationVersion: r.Version, ocispec.AnnotationCreated: r.Built.Format(time.RFC3339),
	}}
	for _, arch := range r.Arches() {
		index.Manifests = append(index.Manifests, files.addVariant(arch, r.Variants[arch]))
	}
	image := files.add(ocispec.MediaTypeImageIndex, encode(index))
	image.Annotations = map[string]string{annotationName: r.Image, ocispec.AnnotationRefName: r.Image}
	files[ocispec.ImageIndexFile] = encode(ocispec.Index{
		Versioned: schema, MediaType: ocispec.MediaTypeImageIndex, Manifests: []ocispec.Descriptor{image},
	})
	r.Digest = image.Digest.String()

	archive := tar.NewWriter(to)
	for _, name := range meta.SortedKeys(files) {
		if err := writeEntry(archive, name, 0o644, files[name]); err != nil {
			return err
		}
	}
	return archive.Close()
}

// WriteFile is like Write. It replaces a file only when the new one is complete.
func (r *Release) WriteFile(file string) error {
	f, err := os.CreateTemp(filepath.Dir(file), ".release-")
	if err != nil {
		return err
	}
	if err = errors.Join(r.Write(f), f.Sync(), f.Close()); err == nil {
		_ = os.Chmod(f.Name(), 0o644) // a USB drive may have no modes
		err = os.Rename(f.Name(), file)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return durable.SyncDir(filepath.Dir(file))
}

// ReadFile reads a release, and checks that it was copied completely. It does not check signatures.
func ReadFile(file string) (*Release, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := read(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}

var errOtherFile = fmt.Errorf("%w; the file is called like warren-release_VERSION.tar", ErrNotRelease)

func read(from io.Reader) (*Release, error) {
	files, err := readLayout(from)
	if err != nil {
		return nil, err
	}
	var top ocispec.Index
	if json.Unmarshal(files[ocispec.ImageIndexFile], &top) != nil || len(top.Manifests) != 1 {
		return nil, errOtherFile
	}
	manifests, err := blobs(files.open).manifests(top.Manifests[0].Digest)
	if err != nil {
		return nil, err
	}
	r := &Release{Digest: top.Manifests[0].Digest.String(), Variants: map[string]*Variant{}}
	for _, arch := range meta.SortedKeys(manifests) {
		if err := r.readVariant(files, arch, manifests[arch]); err != nil {
			return nil, err
		}
	}
	r.Image = v1.ReleaseImage(r.Version)
	return r, nil
}

func (r *Release) readVariant(files layout, arch string, manifest digest.Digest) error {
	v, layer, err := blobs(files.open).variant(manifest)
	if err != nil {
		return err
	}
	s, err := v.Envelope.Statement()
	if err != nil {
		return err
	}
	if len(r.Variants) == 0 {
		r.Build = s.Build
	}
	// Whoever signs is shown one version, and must not sign another one with it.
	sameBuild := s.Version == r.Version && s.Built.Equal(r.Built)
	if !sameBuild || s.Arch != arch {
		return fmt.Errorf("%w: its statements contradict each other", ErrDamaged)
	}
	v.Layer.Data, err = files.blob(layer)
	r.Variants[arch] = &v
	return err
}

func readLayout(from io.Reader) (layout, error) {
	files := layout{}
	archive := tar.NewReader(from)
	for room := int64(maxArchive); ; {
		entry, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err == nil {
			if room -= entry.Size; room < 0 {
				return nil, fmt.Errorf("%w: it is larger than %s", ErrNotRelease, meta.Bytes(maxArchive))
			}
			files[path.Clean(entry.Name)], err = io.ReadAll(archive)
		}
		if err != nil && len(files) == 0 {
			return nil, errOtherFile
		}
		if err != nil {
			return nil, fmt.Errorf("%w; copy the file again", damaged(err))
		}
	}
}
