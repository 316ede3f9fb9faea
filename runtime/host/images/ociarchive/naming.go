package ociarchive

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

var errNoImage = errors.New("the archive has no image")

// NamesIn returns the images in an archive's index under the names that they have there, or the only image under a given name. An image without a
// name has its digest for one until it gets tagged.
func NamesIn(index []ocispec.Descriptor, given string, here platforms.MatchComparer) ([]images.Image, error) {
	var list []images.Image
	digests := map[digest.Digest]bool{}
	for _, m := range index {
		name, tag := nameOf(m)
		if m.Annotations[images.AnnotationManifestSubject] != "" || (given != "" || name == "") && m.Platform != nil && !here.Match(*m.Platform) {
			continue // a statement about another image, or a variant for another machine
		}
		if given != "" {
			var err error
			if name, err = TaggedName(given, tag); err != nil {
				return nil, err
			}
		}
		name = cmp.Or(name, m.Digest.String())
		if given == "" || !digests[m.Digest] {
			list = append(list, images.Image{Name: name, Target: m})
		}
		digests[m.Digest] = true
	}
	switch {
	case len(list) == 0:
		return nil, errNoImage
	case given != "" && len(digests) > 1:
		return nil, nameError{fmt.Sprintf("the archive has %d images, which cannot all be called %s; leave the name out, and tag them", len(digests), given)}
	}
	return list, nil
}

// onlyTag matches references without a repository: tools write only the tag if people gave no name. Any other single word is a name, like busybox.
var onlyTag = regexp.MustCompile(`^(latest|stable|edge|current|main|master|trunk|head|nightly|snapshot|canary|dev|devel|develop|test|testing|staging|prod|production|release|lts|alpha|beta|rc[0-9]*|v?[0-9][\w.-]*)$`)

// nameOf returns the full name of an image in an archive, or only its tag, or neither.
func nameOf(m ocispec.Descriptor) (name, tag string) {
	if name = m.Annotations[images.AnnotationImageName]; name != "" {
		return name, ""
	}
	ref := m.Annotations[ocispec.AnnotationRefName]
	if onlyTag.MatchString(ref) {
		return "", ref
	}
	name, err := FullName(ref, "")
	if err != nil {
		return "", ""
	}
	return name, ""
}

// TaggedName returns the full form of a new name for an image. Without a tag it gets the given one, or latest.
func TaggedName(name, tag string) (string, error) {
	named, err := reference.ParseNormalizedNamed(name)
	if err == nil && reference.IsNameOnly(named) && tag != "" {
		named, err = reference.WithTag(named, tag)
	}
	if err != nil {
		return "", nameError{fmt.Sprintf("name %q: %v", name, err)}
	}
	if _, pinned := named.(reference.Digested); pinned || strings.HasPrefix(name, "sha256:") {
		return "", nameError{fmt.Sprintf("name %q: a digest is derived from the content; write REPOSITORY:TAG", name)}
	}
	return reference.TagNameOnly(named).String(), nil
}
