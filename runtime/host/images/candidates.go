package images

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/images"
)

// candidate is an image with all its names, as the collector sees it.
type candidate struct {
	digest string
	names  []string
	used   time.Time // last
	needed string    // by whom; empty if nobody needs it
	// imported says that no registry has it, so this may be the last copy.
	imported bool
	// requested says that it is not only here because a task ran it.
	requested bool
	serial    int // the highest of its names
}

// Who needs an image.
const (
	byTask    = "in use by tasks"
	byService = "of services"
	byPin     = "pinned"
	byArchive = "from the images directory"
	byPull    = "being fetched"
	byImport  = "imported or pushed, which only warrenctl image rm deletes"
	byAge     = "used a moment ago"
)

// leastRecentlyUsed returns the image to remove next. left says how many are needed, and for what.
func leastRecentlyUsed(all []candidate, now time.Time, age time.Duration) (victim *candidate, left string) {
	counts := map[string]int{}
	for i, c := range all {
		switch {
		case c.needed != "":
			counts[c.needed]++
		case c.imported:
			counts[byImport]++
		case now.Sub(c.used).Abs() < age: // a time far in the future is from a clock that was wrong
			counts[byAge]++
		case victim == nil || c.used.Before(victim.used):
			victim = &all[i]
		}
	}
	var parts []string
	for _, reason := range []string{byTask, byService, byPin, byArchive, byPull, byAge, byImport} {
		if counts[reason] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[reason], reason))
		}
	}
	if len(parts) == 0 {
		return victim, "there is none"
	}
	return victim, strings.Join(parts, ", ")
}

// candidates returns all images with who needs them, or ErrBusy if that is not known now.
func (c *collector) candidates(ctx context.Context) (all []candidate, err error) {
	wanted, err := c.wanted()
	if err != nil {
		return nil, err
	}
	used, err := c.store.usedByTasks(ctx)
	if err != nil {
		return nil, err
	}
	list, err := c.store.client.ImageService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	slices.SortFunc(list, func(a, b images.Image) int {
		return cmp.Or(strings.Compare(a.Target.Digest.String(), b.Target.Digest.String()), strings.Compare(a.Name, b.Name))
	})
	for _, img := range list {
		digest := img.Target.Digest.String()
		if len(all) == 0 || all[len(all)-1].digest != digest {
			all = append(all, candidate{digest: digest, used: c.store.lastUsed(digest)})
		}
		last := &all[len(all)-1]
		last.names = append(last.names, img.Name)
		last.used = latest(last.used, img.CreatedAt, usedLabel(img))
		last.requested = last.requested || !isCached(img)
		last.imported = last.imported || c.isImport(ctx, img)
		last.serial = max(last.serial, serialOf(img))
		last.needed = cmp.Or(last.needed, c.neededBy(img, used, wanted))
	}
	return all, nil
}

// wanted returns the images of all tasks that shall run here. The error is ErrBusy while tasks or services are not known, and during an import,
// whose images have no user yet.
func (c *collector) wanted() (map[string]bool, error) {
	c.store.mu.Lock()
	importing := c.store.imports > c.store.pausedImports
	c.store.mu.Unlock()
	_, known := c.protects()
	if wanted, ok := c.store.cfg.Wanted(); ok && known && !importing {
		return wanted, nil
	}
	return nil, ErrBusy
}

// neededBy says who needs an image by this name.
func (c *collector) neededBy(img images.Image, used, wanted map[string]bool) string {
	digest := img.Target.Digest.String()
	protected, _ := c.protects(img.Name, digest)
	switch {
	case used[digest] || wanted[digest] || wanted[img.Name]:
		return byTask
	case protected:
		return byService
	case img.Labels[labelPinned] != "":
		return byPin
	case len(archiveLabels(img)) > 0:
		return byArchive
	case c.store.pulls.pulling(img.Name):
		return byPull
	}
	return ""
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
