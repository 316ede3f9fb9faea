package images

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

// survey is what the content of an image says about it.
type survey struct {
	size      int64
	platforms []string
	status    string
	blobs     map[digest.Digest]int64 // the size of each that it refers to, or absent
}

// absent is the size of a blob that is not here, such as the manifest for another machine.
const absent = -1

func (c *catalog) survey(ctx context.Context, target ocispec.Descriptor) (v survey, err error) {
	v.blobs = map[digest.Digest]int64{}
	err = c.walkAll(ctx, target, func(d ocispec.Descriptor, info content.Info, isHere bool) {
		v.blobs[d.Digest] = absent
		if isHere {
			v.blobs[d.Digest] = info.Size
			v.size += info.Size
		}
	})
	v.platforms = c.platformsOf(ctx, target)
	v.status = c.status(ctx, target)
	return v, err
}

func (v survey) describe(img images.Image) host.Image {
	return host.Image{
		Name: img.Name, Digest: img.Target.Digest.String(), Created: img.CreatedAt,
		Size: v.size, Platforms: slices.Clone(v.platforms), Status: v.status,
		Pinned: img.Labels[labelPinned] != "", Source: img.Labels[labelSource],
	}
}

func (c *catalog) describe(ctx context.Context, img images.Image) host.Image {
	v, _ := c.survey(ctx, img.Target) // its status says what is wrong
	return v.describe(img)
}

// describeAll does not read a sound image again while its files stay. A node lists its images with each change of
// its status, and may have hundreds.
func (s *Store) describeAll(ctx context.Context, all []images.Image) []host.Image {
	var before map[digest.Digest]survey
	if last := s.surveys.Load(); last != nil {
		before = *last
	}
	sound := make(map[digest.Digest]survey, len(all))
	list := make([]host.Image, 0, len(all))
	for _, img := range all {
		var err error
		v, known := before[img.Target.Digest]
		if !known || !s.matchesFiles(v) {
			v, err = s.survey(ctx, img.Target)
		}
		if err == nil && v.status == "" && len(v.platforms) > 0 {
			sound[img.Target.Digest] = v
		}
		list = append(list, v.describe(img))
	}
	s.surveys.Store(&sound)
	return list
}

// matchesFiles reports whether no blob of an image has come, gone or been cut since a survey.
func (s *Store) matchesFiles(v survey) bool {
	if s.cfg.ContentDir == "" {
		return false
	}
	for d, size := range v.blobs {
		var file unix.Stat_t
		if d.Validate() != nil || unix.Stat(blobPath(s.cfg.ContentDir, d), &file) != nil {
			file.Size = absent
		}
		if file.Size != size {
			return false
		}
	}
	return true
}

func blobPath(contentDir string, d digest.Digest) string {
	return filepath.Join(contentDir, "blobs", d.Algorithm().String(), d.Encoded())
}
