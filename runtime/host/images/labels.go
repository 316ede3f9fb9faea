package images

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry"
)

// Labels on an image. They belong to its name, and stay when the name gets other content.
const (
	labelPrefix  = "warren.io/"
	labelPinned  = labelPrefix + "pinned"   // "true": never collected
	labelUsed    = labelPrefix + "used"     // when it was used last, in RFC 3339; up to usedLabelInterval behind
	labelSource  = labelPrefix + "source"   // host.FromRegistry or another one
	labelArchive = labelPrefix + "archive." // with a hash of a file's name: the version of that file in the images directory that brought it

	// labelRetained marks a name that an image has only so that its content stays.
	labelRetained = labelPrefix + "kept"
	// labelCached marks a name that was fetched only to run a task. Unlike the others, it ends when the name is given again.
	labelCached = labelPrefix + "cached"
	// labelSerial numbers the names in the order in which they were given, which a wrong clock cannot change.
	labelSerial = labelPrefix + "serial"
)

// PreserveLabels returns an image store that keeps our labels when containerd pulls a name again, which replaces all labels.
func PreserveLabels(s images.Store) images.Store { return labelStore{s} }

type labelStore struct{ images.Store }

// Update implements images.Store.
func (s labelStore) Update(ctx context.Context, img images.Image, fields ...string) (images.Image, error) {
	if len(fields) == 0 || slices.Contains(fields, "labels") {
		old, err := s.Get(ctx, img.Name)
		if err != nil {
			return old, err
		}
		img.Labels = keepOwnLabels(img.Labels, old.Labels)
	}
	return s.Store.Update(ctx, img, fields...)
}

// keepOwnLabels adds those of our old labels that the new ones do not replace.
func keepOwnLabels(labels, old map[string]string) map[string]string {
	out := maps.Clone(labels)
	for k, v := range old {
		lasts := strings.HasPrefix(k, labelPrefix) && k != labelRetained && k != labelCached
		if _, set := labels[k]; !set && lasts {
			meta.SetEntry(&out, k, v)
		}
	}
	return out
}

type retainedKey struct{}

// withRetainedNames returns a context in which pulls give names with labelRetained. The label is written together with
// the name, since a name that a crash has left without it would stay for good.
func withRetainedNames(ctx context.Context) context.Context {
	return context.WithValue(ctx, retainedKey{}, true)
}

// pullLabels returns the labels with which a pull writes a name.
func pullLabels(ctx context.Context) map[string]string {
	if ctx.Value(retainedKey{}) != nil {
		return map[string]string{labelRetained: "true"}
	}
	return map[string]string{}
}

// mergedLabels returns the labels of several names of an image.
func mergedLabels(all []images.Image) map[string]string {
	labels := map[string]string{}
	for _, img := range all {
		maps.Copy(labels, img.Labels)
	}
	delete(labels, labelRetained)
	delete(labels, labelCached)
	return labels
}

// setLabels changes single labels of an image. An empty value removes one.
func (c *catalog) setLabels(ctx context.Context, name string, labels map[string]string) error {
	var fields []string
	for k := range labels {
		fields = append(fields, "labels."+k)
	}
	slices.Sort(fields)
	_, err := c.client.ImageService().Update(ctx, images.Image{Name: name, Labels: labels}, fields...)
	return err
}

// labelPulled notes where an image came from, unless its content was here already. It is only for people, so errors do not matter.
func (c *catalog) labelPulled(ctx context.Context, img images.Image, progress *registry.Pull) {
	if progress.Received() == 0 {
		return
	}
	source := host.FromRegistry
	_ = c.walk(ctx, img.Target, func(d ocispec.Descriptor, _ content.Info) {
		if _, pulled := progress.Part(d.Digest); pulled && progress.FromPeers(d) {
			source = host.FromNode
		}
	})
	_ = c.setLabels(ctx, img.Name, map[string]string{labelSource: source})
}

// usedLabelInterval is how far the label may be behind the time in memory, so that a task that restarts again and again does not write each time.
const usedLabelInterval = time.Hour

// touch notes that an image is used now. If that cannot be written, it is known until the next start.
func (c *catalog) touch(ctx context.Context, img images.Image) {
	now := time.Now()
	c.useMutex.Lock()
	meta.SetEntry(&c.used, img.Target.Digest.String(), now)
	c.useMutex.Unlock()
	if now.Sub(usedLabel(img)).Abs() >= usedLabelInterval {
		_ = c.setLabels(ctx, img.Name, map[string]string{labelUsed: now.UTC().Format(time.RFC3339)})
	}
	c.onUse()
}

// usedNow adds to the labels of a new name that the image is used: the old name does not make it old.
func usedNow(labels map[string]string) map[string]string {
	labels[labelUsed] = time.Now().UTC().Format(time.RFC3339)
	return labels
}

func usedLabel(img images.Image) time.Time {
	at, _ := time.Parse(time.RFC3339, img.Labels[labelUsed])
	return at
}

// lastUsed returns when an image was used last, as far as that is in memory.
func (c *catalog) lastUsed(digest string) time.Time {
	c.useMutex.Lock()
	defer c.useMutex.Unlock()
	return c.used[digest]
}

// forgetUse is for an image that was removed.
func (c *catalog) forgetUse(digest string) {
	c.useMutex.Lock()
	defer c.useMutex.Unlock()
	delete(c.used, digest)
}
