package repair

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	warrenimages "warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/standin"
	"warren.io/warren/runtime/store/boltfile"
)

// Nameless is the repository of images whose names are lost. Tasks find them by digest.
const Nameless = "warren.io/recovered"

// maxManifest is larger than any manifest or index.
const maxManifest = 4 << 20

// blobs adds records of all content that is there.
func (b *builder) blobs(ctx context.Context) error {
	return b.backend.Walk(ctx, func(i content.Info) error {
		w, err := b.content.Writer(ctx, content.WithRef(i.Digest.String()), content.WithDescriptor(ocispec.Descriptor{Digest: i.Digest, Size: i.Size}))
		if err != nil {
			return err
		}
		defer func() { _ = w.Close() }()
		return w.Commit(ctx, i.Size, i.Digest) // it copies nothing, since the file is there
	})
}

// images adds records of the images in the old database, those of running containers, and all others that are there, without a name.
func (b *builder) images(ctx context.Context, old *boltfile.Bucket, running []containers.Container) error {
	found := manifests{tops: map[digest.Digest]ocispec.Descriptor{}, named: map[digest.Digest]string{}, parts: map[digest.Digest]bool{}}
	if err := b.backend.Walk(ctx, func(i content.Info) error { return b.look(ctx, i, &found) }); err != nil {
		return err
	}
	all := oldImages(old.At("v1", b.Namespace, "images"))
	for _, c := range running {
		found.named[digest.Digest(c.Labels[warrenimages.LabelDigest])] = c.Image
	}
	for _, i := range all {
		found.parts[i.Target.Digest] = true
	}
	for d, target := range found.tops {
		name := found.named[d]
		if all[name].Name != "" || name == "" {
			name = Nameless + "@" + d.String()
		}
		if !found.parts[d] {
			all[name] = images.Image{Name: name, Target: target}
		}
	}
	store := metadata.NewImageStore(b.db)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_, err := store.Create(ctx, all[name])
		if err == nil {
			err = b.hold(ctx, all[name].Target)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// oldImages returns the records of images that are still readable. The content of an image may be damaged, too. It is fetched again.
func oldImages(records *boltfile.Bucket) map[string]images.Image {
	all := map[string]images.Image{}
	for name, record := range records.Buckets {
		target := record.At("target").Entries
		size, _ := binary.Varint(target["size"])
		i := images.Image{Name: name, Labels: map[string]string{}, Target: ocispec.Descriptor{
			Digest: digest.Digest(target["digest"]), MediaType: string(target["mediatype"]), Size: size}}
		for k, v := range record.At("labels").Entries {
			i.Labels[k] = string(v)
		}
		if i.Target.Digest.Validate() == nil && i.Target.MediaType != "" && size > 0 {
			all[name] = i
		}
	}
	return all
}

// manifests is what the content says about images.
type manifests struct {
	tops  map[digest.Digest]ocispec.Descriptor // each may be an image
	named map[digest.Digest]string             // by archives that were imported earlier
	parts map[digest.Digest]bool               // of other images
}

// look reads a piece of content if it is a manifest or an index.
func (b *builder) look(ctx context.Context, i content.Info, found *manifests) error {
	d := ocispec.Descriptor{Digest: i.Digest, Size: i.Size}
	var m struct {
		MediaType string
		Manifests []ocispec.Descriptor
		Layers    []ocispec.Descriptor
	}
	data, err := b.text(ctx, d)
	if err != nil || json.Unmarshal(data, &m) != nil || m.Manifests == nil && m.Layers == nil {
		return err
	}
	archive := false // its entries are images of their own
	for _, child := range m.Manifests {
		name, tag := child.Annotations[images.AnnotationImageName], child.Annotations[ocispec.AnnotationRefName]
		if archive = archive || name+tag != ""; name != "" {
			found.named[child.Digest] = name
		}
	}
	if archive {
		return nil
	}
	for _, child := range m.Manifests {
		found.parts[child.Digest] = true
	}
	if d.MediaType = m.MediaType; m.MediaType == "" {
		d.MediaType = ocispec.MediaTypeImageManifest
		if m.Manifests != nil {
			d.MediaType = ocispec.MediaTypeImageIndex
		}
	}
	found.tops[i.Digest] = d
	return nil
}

// text returns content that may be JSON, but no layers, which begin with another byte.
func (b *builder) text(ctx context.Context, d ocispec.Descriptor) ([]byte, error) {
	if d.Size < 2 || d.Size > maxManifest {
		return nil, nil
	}
	r, err := b.backend.ReaderAt(ctx, d)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }()
	data := make([]byte, d.Size)
	if _, err := r.ReadAt(data[:1], 0); err != nil || data[0] != '{' {
		return nil, nil
	}
	if _, err := r.ReadAt(data, 0); err != nil {
		return nil, nil // the disk cannot read it: the image is checked later
	}
	return data, nil
}

// hold keeps the content of an image and its unpacked layers from containerd's garbage collection.
func (b *builder) hold(ctx context.Context, target ocispec.Descriptor) error {
	label := images.SetChildrenLabels(b.content, images.ChildrenHandler(b.content))
	err := images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		children, err := label(ctx, d)
		if err != nil { // variants for other machines are not here, and what is damaged is fetched again
			return nil, images.ErrSkipDesc
		}
		return children, nil
	}), target)
	if err != nil {
		return err
	}
	standin.Recover(ctx, b.content, target)
	for _, name := range warrenimages.RunnablePlatforms() { // tasks may have asked for several variants
		if err := b.holdUnpacked(ctx, target, platforms.OnlyStrict(platforms.MustParse(name))); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) holdUnpacked(ctx context.Context, target ocispec.Descriptor, variant platforms.MatchComparer) error {
	manifest, err := images.Manifest(ctx, b.content, target, variant)
	if err != nil {
		return nil
	}
	diffs, err := images.RootFS(ctx, b.content, manifest.Config)
	if err != nil {
		return nil
	}
	const unpacked = "containerd.io/gc.ref.snapshot." + warrenimages.Snapshotter
	_, err = b.content.Update(ctx, content.Info{Digest: manifest.Config.Digest, Labels: map[string]string{unpacked: identity.ChainID(diffs).String()}}, "labels."+unpacked)
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}
