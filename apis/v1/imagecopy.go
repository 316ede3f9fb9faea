package v1

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// ImageCopy is an image that a user has imported, tagged, pulled or pinned. All managers keep a copy, so the image is not lost with a node.
// The object is deleted when the image is removed, or when a manager needs the space and the image is not pinned.
type ImageCopy = meta.Resource[ImageCopySpec, ImageCopyStatus]

// ImageCopySpec is written by the manager that takes the image.
type ImageCopySpec struct {
	// Name is the full name of the image, like docker.io/library/web:1, or its digest if it has no name.
	Name string `json:"name"`
	// Digest is what the name refers to.
	Digest string `json:"digest"`
	// Imported is unset for an image that is kept only because a user has pulled or pinned it.
	Imported bool `json:"imported,omitempty"`
	// Pulled is set for an image that a user has pulled from its registry. Its digest follows the registry.
	Pulled bool `json:"pulled,omitempty"`
	// Pinned keeps managers from removing the image when their disks are nearly full.
	Pinned bool `json:"pinned,omitempty"`
}

// ImageCopyStatus is empty: Node.status.images tells who has the image.
type ImageCopyStatus struct{}

// Kind implements meta.Spec.
func (*ImageCopySpec) Kind() string { return "ImageCopy" }

// Default implements meta.Spec.
func (*ImageCopySpec) Default() {}

// Validate implements meta.Spec.
func (s *ImageCopySpec) Validate(p *meta.Problems, at string) {
	if s.Name == "" {
		p.Add(at+".name", "is required")
	}
	if s.Digest == "" {
		p.Add(at+".digest", "is required")
	}
}

// ImageCopyKey returns the key of the ImageCopy for a full name, which has characters that names of resources cannot have.
func ImageCopyKey(name string) meta.Key {
	sum := sha256.Sum256([]byte(name))
	return meta.Key{Kind: "ImageCopy", Name: hex.EncodeToString(sum[:16])}
}

var imageCopyColumns = []meta.Column{
	column("IMAGE", func(i *ImageCopy, _ time.Time) string { return i.Spec.Name }),
	column("DIGEST", func(i *ImageCopy, _ time.Time) string { return shortDigest(i.Spec.Digest) }),
	column("PINNED", func(i *ImageCopy, _ time.Time) string { return fmt.Sprint(i.Spec.Pinned) }),
	column("AGE", func(i *ImageCopy, now time.Time) string { return Age(i.Metadata.Created, now) }),
}
