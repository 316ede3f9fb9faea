package images

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/distribution/reference"

	"warren.io/warren/runtime/host"
)

// cachedVersions is how many unused images of a repository stay of those that were fetched for tasks.
const cachedVersions = 10

// isCached also checks the source, since release 0.2.1 leaves the label on a name that it gives to an import.
func isCached(img images.Image) bool {
	source := img.Labels[labelSource]
	return img.Labels[labelCached] != "" && (source == host.FromNode || source == host.FromRegistry)
}

// requested describes an image that a user or manager wants to have here, and which so is no longer merely cached.
func (c *catalog) requested(ctx context.Context, img images.Image) (host.Image, error) {
	if img.Labels[labelCached] != "" {
		c.removing.RLock() // the collector may have chosen it
		defer c.removing.RUnlock()
		if err := c.setLabels(ctx, img.Name, map[string]string{labelCached: ""}); err != nil {
			return host.Image{}, fmt.Errorf("keep image %s: %w", img.Name, err)
		}
	}
	return c.describe(ctx, img), nil
}

// noteArrival makes the collector look soon, and for old versions, too.
func (c *collector) noteArrival() {
	c.arrived.Store(true)
	c.trigger()
}

// removeOldVersions does nothing unless an image has arrived. So a node that is idle or cut off keeps all that it has.
func (c *collector) removeOldVersions(ctx context.Context) (err error) {
	if !c.arrived.Swap(false) {
		return nil
	}
	defer func() {
		if err != nil {
			c.arrived.Store(true)
		}
	}()
	s := c.store
	ctx = s.scoped(ctx)
	if !s.removing.TryLock() {
		time.AfterFunc(time.Second, c.trigger)
		return ErrBusy
	}
	defer s.removing.Unlock()
	all, err := c.candidates(ctx)
	if err != nil {
		return err
	}
	var requested []string
	defer func() { c.reportOldVersions(requested) }()
	for _, old := range oldVersions(all, time.Now(), s.cfg.GC) {
		for _, name := range old.names {
			// The space is not needed now, so containerd may free it together with other garbage.
			if err := ignoreNotFound(s.client.ImageService().Delete(ctx, name)); err != nil {
				return fmt.Errorf("remove image %s: %w", name, err)
			}
			if old.requested {
				requested = append(requested, name)
			}
		}
		s.forgetUse(old.digest)
		s.cfg.Log.Info("removed an old version of an image", "names", old.names)
	}
	return nil
}

// reportOldVersions tells users, and has a manager end its records of the images.
func (c *collector) reportOldVersions(names []string) {
	if len(names) == 0 {
		return
	}
	text := fmt.Sprintf("removed %s: there are more unused versions than --image-gc-keep", abbreviate(names))
	c.store.cfg.OnEvent(host.Event{Reason: host.ReasonImagesRemoved, Images: names, Message: text})
}

// oldVersions returns the unused images that are not among the most recently used of any of their repositories.
func oldVersions(all []candidate, now time.Time, gc GC) (old []candidate) {
	keep := cmp.Or(gc.Keep, cachedVersions)
	seen := map[string]int{} // by repository
	newestFirst := func(a, b candidate) int { return b.used.Compare(a.used) }
	for _, c := range slices.SortedFunc(slices.Values(all), newestFirst) {
		if c.needed != "" || c.requested && gc.Keep == 0 {
			continue
		}
		isOld := now.Sub(c.used).Abs() >= gc.MinAge
		for repository := range c.repositories() {
			seen[repository]++
			isOld = isOld && seen[repository] > keep
		}
		if isOld {
			old = append(old, c)
		}
	}
	return old
}

// repositories counts a name that is only a digest as a repository of its own.
func (c candidate) repositories() map[string]bool {
	all := map[string]bool{}
	for _, name := range c.names {
		if named, err := reference.ParseNamed(name); err == nil {
			name = named.Name()
		}
		all[name] = true
	}
	return all
}
