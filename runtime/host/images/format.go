package images

import (
	"context"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/labels"

	"warren.io/warren/runtime/host"
)

// An image keeps the labels of the release that has stored it. These readers see to it that no import passes for a pull.

// imported reports whether an image was pushed or imported on this node.
// Release 0.1 noted no source, but containerd marks what it pulls.
func (s *Store) imported(ctx context.Context, img images.Image) bool {
	if source := img.Labels[labelSource]; source != "" {
		return source == host.FromArchive || source == host.FromPush
	}
	info, err := s.client.ContentStore().Info(ctx, img.Target.Digest)
	for label := range info.Labels {
		if strings.HasPrefix(label, labels.LabelDistributionSource) {
			return false
		}
	}
	return err == nil
}

// isCached also checks the source, since release 0.2.1 leaves the label on a name that it gives to an import.
func isCached(img images.Image) bool {
	source := img.Labels[labelSource]
	return img.Labels[labelCached] != "" && (source == host.FromNode || source == host.FromRegistry)
}
