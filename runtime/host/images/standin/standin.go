package standin

import (
	"context"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// labelPrefix, before the digest of a layer, is the label of a manifest that names the layer's stand-in. To containerd
// it is a reference, so its garbage collection keeps the blob.
const labelPrefix = "containerd.io/gc.ref.content.standin."

// Blobs are stand-ins, by the digests of their layers.
type Blobs map[digest.Digest]ocispec.Descriptor

// HeldBy returns the stand-ins that a manifest keeps from garbage collection.
func HeldBy(ctx context.Context, cs content.Store, manifest content.Info) Blobs {
	held := Blobs{}
	for label, sum := range manifest.Labels {
		if layer, ok := strings.CutPrefix(label, labelPrefix); ok {
			if blob, err := describe(ctx, cs, digest.Digest(sum)); err == nil {
				held[digest.Digest(layer)] = blob
			}
		}
	}
	return held
}

// Of returns the stand-ins of those layers of an image that are not here themselves.
func Of(ctx context.Context, cs content.Store, target ocispec.Descriptor) Blobs {
	all := Blobs{}
	_ = images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) (parts []ocispec.Descriptor, _ error) {
		if images.IsIndexType(d.MediaType) {
			parts, _ = images.Children(ctx, cs, d)
		} else if info, err := cs.Info(ctx, d.Digest); err == nil {
			maps.Copy(all, HeldBy(ctx, cs, info))
		}
		return parts, nil
	}), target)
	maps.DeleteFunc(all, func(layer digest.Digest, _ ocispec.Descriptor) bool { return has(ctx, cs, layer) })
	return all
}

// Replaces reports whether any image has a stand-in for a layer.
func Replaces(ctx context.Context, cs content.Store, layer digest.Digest) (found bool) {
	_ = cs.Walk(ctx, func(content.Info) error {
		found = true
		return nil
	}, fmt.Sprintf("labels.%q", labelPrefix+layer))
	return found
}

func has(ctx context.Context, cs content.Store, sum digest.Digest) bool {
	_, err := cs.Info(ctx, sum)
	return err == nil
}

// link makes a blob the stand-in of a layer, if it has the layer's diff ID. Nothing else creates a stand-in.
func (l layer) link(ctx context.Context, cs content.Store, sum digest.Digest) (ocispec.Descriptor, error) {
	blob, err := verify(ctx, cs, sum, l.diffID)
	if err == nil {
		err = l.label(ctx, cs, sum)
	}
	if err == nil {
		_, err = cs.Info(ctx, sum) // it may have been collected just before
	}
	return blob, err
}

func (l layer) label(ctx context.Context, cs content.Store, sum digest.Digest) error {
	key := labelPrefix + l.Digest.String()
	_, err := cs.Update(ctx, content.Info{Digest: l.manifest, Labels: map[string]string{key: sum.String()}}, "labels."+key)
	return err
}

// Set has the stand-ins of one image while that is pulled or unpacked.
type Set struct {
	cs      content.Store
	mu      sync.Mutex
	missing map[digest.Digest]layer
	blobs   Blobs
}

type setKey struct{}

// With returns a new set that begins with some stand-ins, and a context in which the image store unpacks them.
func With(ctx context.Context, cs content.Store, blobs Blobs) (context.Context, *Set) {
	s := &Set{cs: cs, missing: map[digest.Digest]layer{}, blobs: blobs}
	return context.WithValue(ctx, setKey{}, s), s
}

// From returns the set of a context, or nil.
func From(ctx context.Context) *Set {
	s, _ := ctx.Value(setKey{}).(*Set)
	return s
}

// Add notes the layers that an image lacks, and gives them the stand-ins that are here.
func (s *Set) Add(ctx context.Context, all images.Store, target ocispec.Descriptor) error {
	for _, l := range layersOf(ctx, s.cs, target) {
		if has(ctx, s.cs, l.Digest) || l.Digest.Validate() != nil {
			continue
		}
		s.mu.Lock()
		s.missing[l.Digest] = l
		s.mu.Unlock()
		if blob, err := Find(ctx, s.cs, all, l.diffID); err == nil {
			if err := s.Link(ctx, l.Digest, blob.Digest); err != nil && !errdefs.IsNotFound(err) {
				return err
			}
		}
	}
	return nil
}

// DiffID returns what the image claims of a layer that it lacked. It is empty for any other, and in a nil set.
func (s *Set) DiffID(layer digest.Digest) digest.Digest { return s.layer(layer).diffID }

func (s *Set) layer(sum digest.Digest) layer {
	if s == nil {
		return layer{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.missing[sum]
}

// Has reports whether a layer has a stand-in.
func (s *Set) Has(layer digest.Digest) bool {
	_, ok := s.Get(layer)
	return ok
}

// Get returns the stand-in of a layer. A nil set has none.
func (s *Set) Get(layer digest.Digest) (blob ocispec.Descriptor, ok bool) {
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		blob, ok = s.blobs[layer]
	}
	return blob, ok
}

// Link makes a blob that is here the stand-in of a layer. It fails unless the blob has the layer's diff ID.
func (s *Set) Link(ctx context.Context, layer, sum digest.Digest) error {
	blob, err := s.layer(layer).link(ctx, s.cs, sum)
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.blobs[layer] = blob
	}
	return err
}

// Put stores the tar archive of a layer, of a given size, as its stand-in. A pull that has a stand-in for a layer
// ignores the error of that layer's download, so a fetcher may call Put and then return any.
func (s *Set) Put(ctx context.Context, layer digest.Digest, archive io.Reader, size int64) error {
	blob := ocispec.Descriptor{Digest: s.DiffID(layer), Size: size}
	if err := blob.Digest.Validate(); err != nil {
		return fmt.Errorf("diff ID of layer %s: %w", layer, err)
	}
	ref := "standin-" + blob.Digest.String()
	_ = s.cs.Abort(ctx, ref) // a power cut may have spoiled what an earlier try has written
	if err := content.WriteBlob(ctx, s.cs, ref, archive, blob); err != nil {
		_ = s.cs.Abort(context.WithoutCancel(ctx), ref) // it may be wrong, and costs no download
		return err
	}
	return s.Link(ctx, layer, blob.Digest)
}

// Release lets go of the stand-in of a layer, if that has arrived itself.
func (s *Set) Release(ctx context.Context, layer digest.Digest) error {
	if !s.Has(layer) || !has(ctx, s.cs, layer) {
		return nil
	}
	return s.layer(layer).label(ctx, s.cs, "")
}

// Recover gives an image its stand-ins again in a store that has lost all labels. If need be, it reads every layer.
func Recover(ctx context.Context, cs content.Store, target ocispec.Descriptor) {
	var all []digest.Digest
	_ = cs.Walk(ctx, func(i content.Info) error {
		all = append(all, i.Digest)
		return nil
	})
	for _, l := range layersOf(ctx, cs, target) {
		if has(ctx, cs, l.Digest) {
			continue
		}
		for _, sum := range append([]digest.Digest{l.diffID}, all...) { // most are archives, which need no reading
			if _, err := l.link(ctx, cs, sum); err == nil {
				break
			}
		}
	}
}
