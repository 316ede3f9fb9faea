package images

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/distribution/reference"

	"warren.io/warren/runtime/host"
)

// cachedVersions is how many unused images of a repository stay of those that were fetched for tasks.
const cachedVersions = 10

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

// announce tells waiting tasks and the collector that an image has got a name.
func (s *Store) announce() {
	s.added.Broadcast()
	s.gc.noteArrival()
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
	if !c.lockOrRetry() { // unpacking takes minutes, and each retry would read the whole cluster
		return ErrBusy
	}
	s.removing.Unlock()
	spared, err := c.rollbackImages(ctx) // without the lock, which holds up tasks
	if err != nil {
		return err
	}
	ctx = s.scoped(ctx)
	if !c.lockOrRetry() {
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
		if old.requested && slices.ContainsFunc(spared, old.isKnownAs) {
			continue
		}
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

// lockOrRetry takes the lock for removals, or has the collector look again soon.
func (c *collector) lockOrRetry() (locked bool) {
	if locked = c.store.removing.TryLock(); !locked {
		time.AfterFunc(time.Second, c.trigger)
	}
	return locked
}

// rollbackTimeout keeps a store without quorum from holding up the collection on a full disk.
const rollbackTimeout = 30 * time.Second

// rollbackImages asks the cluster only if the last copy of an image may go.
func (c *collector) rollbackImages(ctx context.Context) ([]string, error) {
	cfg := &c.store.cfg
	if cfg.GC.Keep == 0 || cfg.RollbackImages == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, rollbackTimeout)
	defer cancel()
	return cfg.RollbackImages(ctx)
}

func (c candidate) isKnownAs(ref string) bool {
	return ref == c.digest || slices.Contains(c.names, ref)
}

// reportOldVersions tells users, and has a manager end its records of the images.
func (c *collector) reportOldVersions(names []string) {
	if len(names) == 0 {
		return
	}
	text := fmt.Sprintf("removed %s: there are more unused versions than --image-gc-keep", abbreviate(names))
	c.store.cfg.OnEvent(host.Event{Reason: host.ReasonImagesRemoved, Images: names, Message: text})
}

// oldVersions returns the unused images that are neither among the most recently used nor among the last to arrive.
// The order of arrival saves an image that came while the clock was behind.
func oldVersions(all []candidate, now time.Time, gc GC) []candidate {
	keep := cmp.Or(gc.Keep, cachedVersions)
	unused := slices.DeleteFunc(slices.Clone(all), func(c candidate) bool {
		return c.needed != "" || c.requested && gc.Keep == 0
	})
	slices.SortFunc(unused, func(a, b candidate) int { return b.used.Compare(a.used) })
	lastUsed := firstOfEachRepository(unused, keep)
	slices.SortStableFunc(unused, func(a, b candidate) int { return cmp.Compare(b.serial, a.serial) })
	lastArrived := firstOfEachRepository(unused, keep)
	return slices.DeleteFunc(unused, func(c candidate) bool {
		return lastUsed[c.digest] || lastArrived[c.digest] || now.Sub(c.used).Abs() < gc.MinAge
	})
}

// firstOfEachRepository returns the digests of the images that are among the first n of any of their repositories.
func firstOfEachRepository(all []candidate, n int) map[string]bool {
	first, seen := map[string]bool{}, map[string]int{}
	for _, c := range all {
		for repository := range c.repositories() {
			if seen[repository]++; seen[repository] <= n {
				first[c.digest] = true
			}
		}
	}
	return first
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

// serials hands out the values of labelSerial.
type serials struct {
	mu   sync.Mutex
	last int // 0 until the stored ones have been read
}

// assign adds the next number to the labels of a name.
func (s *serials) assign(ctx context.Context, store images.Store, labels map[string]string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == 0 {
		all, err := store.List(ctx)
		if err != nil {
			return fmt.Errorf("list images: %w", err)
		}
		for _, img := range all {
			s.last = max(s.last, serialOf(img))
		}
	}
	s.last++
	labels[labelSerial] = strconv.Itoa(s.last)
	return nil
}

// serialOf returns 0 for a name without a serial number, which thus counts as the oldest.
func serialOf(img images.Image) int {
	serial, _ := strconv.Atoi(img.Labels[labelSerial])
	return serial
}
