package client

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"slices"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/imagetar"
)

// This file reads an image archive in place, and writes it as an OCI archive that may lack layers.

// tarEntry is a file of an archive.
type tarEntry struct {
	deltas.File
	Name string
}

// imageArchive is an OCI archive, or one in Docker's old format.
type imageArchive struct {
	// Blobs are the files that images refer to by their digests, each once.
	Blobs []tarEntry

	tar    *imagetar.Archive
	files  map[string]tarEntry // by the names in the archive
	images []dockerImage       // only in Docker's old format
}

type dockerImage struct {
	imagetar.DockerImage

	platform ocispec.Platform
}

// readImageArchive reads an archive without compression. It fails for all that it does not understand, which a node may yet accept.
func readImageArchive(plain *io.SectionReader) (*imageArchive, error) {
	archive, err := imagetar.Read(plain)
	if err != nil {
		return nil, err
	}
	a := &imageArchive{tar: archive, files: map[string]tarEntry{}}
	for _, f := range archive.Files {
		blob, err := deltas.FileOf(f)
		if err != nil {
			return nil, err
		}
		a.files[f.Name] = tarEntry{blob, f.Name}
	}
	if _, isOCI := a.files[ocispec.ImageLayoutFile]; !isOCI {
		return a, a.readDocker()
	}
	for name, f := range a.files {
		if !slices.Contains([]string{ocispec.ImageLayoutFile, ocispec.ImageIndexFile, imagetar.DockerManifest}, name) {
			a.addBlob(f)
		}
	}
	slices.SortFunc(a.Blobs, func(x, y tarEntry) int { return cmp.Compare(x.Start, y.Start) })
	var layout ocispec.ImageLayout
	if err := a.tar.Decode(ocispec.ImageLayoutFile, &layout); err != nil || layout.Version != ocispec.ImageLayoutVersion {
		return nil, errors.New("unknown version of the OCI layout")
	}
	return a, a.tar.Decode(ocispec.ImageIndexFile, new(ocispec.Index))
}

func (a *imageArchive) addBlob(f tarEntry) {
	if !slices.ContainsFunc(a.Blobs, func(b tarEntry) bool { return b.Digest == f.Digest }) {
		f.Name = blobName(f.Digest)
		a.Blobs = append(a.Blobs, f)
	}
}

func blobName(sum digest.Digest) string { return "blobs/sha256/" + sum.Encoded() }

func (a *imageArchive) readDocker() error {
	if err := a.tar.Decode(imagetar.DockerManifest, &a.images); err != nil || len(a.images) == 0 {
		return errors.New("the archive has no list of images")
	}
	for i := range a.images {
		image := &a.images[i]
		if err := a.tar.Decode(image.Config, &image.platform); err != nil {
			return err
		}
		for _, name := range append([]string{image.Config}, image.Layers...) {
			f, err := a.tar.Find(name)
			if err != nil {
				return err
			}
			a.files[name] = a.files[f.Name]
			a.addBlob(a.files[name])
		}
		for j, tag := range image.RepoTags {
			full, err := reference.ParseDockerRef(tag)
			if err != nil {
				return err
			}
			image.RepoTags[j] = full.String()
		}
	}
	return nil
}

// StatesDigests reports whether the archive has manifests. If not, its layers can be replaced by ones in another compression.
func (a *imageArchive) StatesDigests() bool { return a.images == nil }

// archiveLayer is a layer as a manifest names it.
type archiveLayer struct {
	Digest       digest.Digest
	Size         int64
	IsCompressed bool
}

// archiveWriter writes an OCI archive.
type archiveWriter struct{ tar *tar.Writer }

// newArchiveWriter begins an archive.
func newArchiveWriter(to io.Writer) (archiveWriter, error) {
	w := archiveWriter{tar.NewWriter(to)}
	return w, w.Add(document(ocispec.ImageLayoutFile, ocispec.ImageLayout{Version: ocispec.ImageLayoutVersion}))
}

// Add adds a file.
func (w archiveWriter) Add(f tarEntry) error {
	if err := w.tar.WriteHeader(&tar.Header{Name: f.Name, Mode: 0o644, Size: f.Size}); err != nil {
		return err
	}
	_, err := io.Copy(w.tar, io.NewSectionReader(f.Data, 0, f.Size))
	return cmp.Or(err, w.tar.Flush())
}

// Finish ends the archive with the images of a. Unless a states digests, they get the layers in replaced.
func (w archiveWriter) Finish(a *imageArchive, replaced map[digest.Digest]archiveLayer) error {
	if a.StatesDigests() {
		return cmp.Or(w.Add(a.files[ocispec.ImageIndexFile]), w.tar.Close())
	}
	index := ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}}
	for _, image := range a.images {
		m := a.manifest(image, replaced)
		f := document("", m)
		f.Name = blobName(f.Digest)
		if err := w.Add(f); err != nil {
			return err
		}
		d := ocispec.Descriptor{MediaType: m.MediaType, Digest: f.Digest, Size: f.Size, Platform: &image.platform}
		if len(image.RepoTags) == 0 {
			index.Manifests = append(index.Manifests, d)
		}
		for _, name := range image.RepoTags {
			d.Annotations = map[string]string{"io.containerd.image.name": name}
			index.Manifests = append(index.Manifests, d)
		}
	}
	return cmp.Or(w.Add(document(ocispec.ImageIndexFile, index)), w.tar.Close())
}

// manifest returns the very manifest that containerd writes for Docker's old format, so that an image has the same digest
// however it is sent.
func (a *imageArchive) manifest(image dockerImage, replaced map[digest.Digest]archiveLayer) ocispec.Manifest {
	const docker = "application/vnd.docker."
	config := a.files[image.Config]
	m := ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: docker + "distribution.manifest.v2+json", Layers: []ocispec.Descriptor{},
		Config: ocispec.Descriptor{MediaType: docker + "container.image.v1+json", Digest: config.Digest, Size: config.Size},
	}
	for _, name := range image.Layers {
		f := a.files[name]
		layer := cmp.Or(replaced[f.Digest], archiveLayer{f.Digest, f.Size, f.IsCompressed()})
		d := ocispec.Descriptor{MediaType: docker + "image.rootfs.diff.tar", Digest: layer.Digest, Size: layer.Size}
		if layer.IsCompressed {
			d.MediaType += ".gzip"
		}
		m.Layers = append(m.Layers, d)
	}
	return m
}

func document[T ocispec.ImageLayout | ocispec.Index | ocispec.Manifest](name string, content T) tarEntry {
	text, _ := json.Marshal(content) // these types always encode
	f := tarEntry{Name: name}
	f.Blob = deltas.Blob{Digest: digest.FromBytes(text), Size: int64(len(text)), Data: bytes.NewReader(text)}
	return f
}
