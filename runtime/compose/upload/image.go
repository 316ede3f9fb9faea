package upload

import (
	"archive/tar"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"slices"

	godigest "github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	v1 "warren.io/warren/apis/v1"
)

// The media types of an Image. Its parts stand in the place of layers, and are never unpacked.
const (
	MediaTypeImage = "application/vnd.warren.upload.v1"
	MediaTypePart  = "application/vnd.warren.upload.part.v1"
)

// config is that of an image without layers, for no platform.
var config = []byte(`{"architecture":"","os":"","rootfs":{"type":"layers","diff_ids":[]}}`)

// Image is a large directory. It has only digests in memory, and reads the files again for the parts that are sent.
type Image struct {
	// Tag is its name without the digest.
	Tag   string
	Index Index

	write    func(io.Writer) error
	parts    []part
	manifest []byte
}

// NewImage reads a directory. write writes its tar archive.
func NewImage(tag string, write func(io.Writer) error) (*Image, error) {
	x := &Image{Tag: tag, write: write}
	toIndex, indexed := io.Pipe()
	done := make(chan error)
	go func() {
		var err error
		x.Index, err = Archive{limits: Large, open: func() (io.Reader, error) { return toIndex, nil }}.Index()
		_, _ = io.Copy(io.Discard, toIndex)
		done <- err
	}()
	err := x.eachPiece(func(piece []byte) error {
		p, _ := seal(piece)
		x.parts = append(x.parts, p)
		_, err := indexed.Write(piece)
		return err
	})
	_ = indexed.Close()
	if err := cmp.Or(err, <-done); err != nil {
		return nil, err
	}
	m := ocispec.Manifest{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageManifest,
		ArtifactType: MediaTypeImage, Config: describe(ocispec.MediaTypeImageConfig, config)}
	for _, p := range x.distinctParts() {
		m.Layers = append(m.Layers, ocispec.Descriptor{MediaType: MediaTypePart, Digest: p.digest(), Size: int64(p.size)})
	}
	x.manifest, err = json.Marshal(m)
	return x, err
}

func (x *Image) eachPiece(visit func(piece []byte) error) error {
	archive, w := io.Pipe()
	done := make(chan error)
	go func() {
		err := x.write(w)
		_ = w.CloseWithError(err)
		done <- err
	}()
	err := eachPiece(archive, visit)
	_ = archive.Close()
	return cmp.Or(err, <-done)
}

func (x *Image) distinctParts() []part {
	seen := map[digest]bool{}
	return slices.DeleteFunc(slices.Clone(x.parts), func(p part) bool {
		isRepeated := seen[p.sum]
		seen[p.sum] = true
		return isRepeated
	})
}

func describe(mediaType string, blob []byte) ocispec.Descriptor {
	return ocispec.Descriptor{MediaType: mediaType, Digest: godigest.FromBytes(blob), Size: int64(len(blob))}
}

// Ref returns the name of the image with its digest.
func (x *Image) Ref() string { return x.Tag + "@" + godigest.FromBytes(x.manifest).String() }

// Keys returns the value for the Secret.
func (x *Image) Keys() (value []byte) {
	for _, p := range x.parts {
		value = append(append(value, p.sum[:]...), p.key[:]...)
	}
	return value
}

// Parts returns the digests of the parts.
func (x *Image) Parts() (digests []string) {
	for _, p := range x.distinctParts() {
		digests = append(digests, p.digest().String())
	}
	return digests
}

// ErrChanged means that the files are no longer those of an Image.
var ErrChanged = errors.New("its files have changed meanwhile")

// WriteArchive writes the image as an OCI archive, without the parts whose digests the receiver has.
func (x *Image) WriteArchive(w io.Writer, has func(digest string) bool) error {
	out := tar.NewWriter(w)
	add := func(name string, data []byte) error {
		if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o444, Size: int64(len(data))}); err != nil {
			return err
		}
		_, err := out.Write(data)
		return err
	}
	addBlob := func(data []byte) error {
		return add(ocispec.ImageBlobsDir+"/sha256/"+godigest.FromBytes(data).Encoded(), data)
	}
	target := describe(ocispec.MediaTypeImageManifest, x.manifest)
	target.Annotations = map[string]string{ocispec.AnnotationRefName: v1.FullImageName(x.Tag)}
	index, errIndex := json.Marshal(ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}, Manifests: []ocispec.Descriptor{target}})
	layout, errLayout := json.Marshal(ocispec.ImageLayout{Version: ocispec.ImageLayoutVersion})
	if err := cmp.Or(errIndex, errLayout, add(ocispec.ImageLayoutFile, layout), x.sealLacking(has, addBlob)); err != nil {
		return err
	}
	return cmp.Or(addBlob(config), addBlob(x.manifest), add(ocispec.ImageIndexFile, index), out.Close())
}

// errEnough ends a reading after the last part that is needed.
var errEnough = errors.New("no further part is needed")

// sealLacking calls send once for each part that the receiver lacks.
func (x *Image) sealLacking(has func(digest string) bool, send func(sealed []byte) error) error {
	lacking := map[digest]bool{}
	for _, p := range x.parts {
		if !has(p.digest().String()) {
			lacking[p.sum] = true
		}
	}
	rest := x.parts
	err := x.eachPiece(func(piece []byte) error {
		switch {
		case len(lacking) == 0:
			return errEnough
		case len(rest) == 0 || rest[0].plain != len(piece):
			return ErrChanged
		}
		want := rest[0]
		if rest = rest[1:]; !lacking[want.sum] {
			return nil
		}
		got, sealed := seal(piece)
		if got != want {
			return ErrChanged
		}
		delete(lacking, want.sum)
		return send(sealed)
	})
	switch {
	case err != nil && !errors.Is(err, errEnough):
		return err
	case len(lacking) > 0:
		return ErrChanged
	}
	return nil
}
