package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/images"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/internal/chans"
)

// GC says when images that nobody needs are removed. The zero value means never.
type GC struct {
	// High and Low are percentages of the file system of DATA_DIR, as df counts. When more than High is in use, the least recently used images go,
	// until no more than Low is. Imported and pushed images stay. High 0 or 100 means never.
	High, Low int
	// MinAge is how long an image stays after it came or was used last.
	MinAge time.Duration
	// Keep is how many of the last used and of the last arrived images of a repository stay, if nobody needs them.
	// With 0, only those that were fetched for tasks are limited.
	Keep int
}

// gcInterval is how often the collector asks the kernel how full the disk is: others may fill it.
const gcInterval = 2 * time.Minute

// collector removes images when the disk gets full. It does nothing until it knows which images are needed.
type collector struct {
	store   *Store
	wake    chan struct{}
	arrived atomic.Bool // an image has come since old versions were looked for

	mu        sync.Mutex
	protected map[string]bool // digests and full names; nil until Protect is called
	imports   []string        // digests; see KeepImports
	blocked   string          // why too little could be removed
}

// Protect implements host.ImageRetainer.
func (s *Store) Protect(ctx context.Context, refs []string) error {
	protected := map[string]bool{}
	for _, ref := range refs {
		if name, err := ociarchive.FullName(ref, ""); err == nil {
			protected[name] = true
		}
		if d := ociarchive.PinnedDigest(ref, ""); d != "" {
			protected[d] = true
		}
		protected[ref] = true
	}
	s.gc.mu.Lock()
	before := s.gc.protected
	s.gc.protected = protected
	s.gc.mu.Unlock()
	if before != nil && maps.Equal(before, protected) {
		return nil
	}
	for ref := range before {
		if !protected[ref] {
			s.Touch(s.scoped(ctx), ref) // it was needed until now
		}
	}
	s.gc.trigger()
	return nil
}

var _ host.ImportKeeper = (*Store)(nil)

// KeepImports implements host.ImportKeeper.
func (s *Store) KeepImports(digests []string) {
	s.gc.mu.Lock()
	defer s.gc.mu.Unlock()
	s.gc.imports = slices.Sorted(slices.Values(digests))
}

// isImport reports whether an image has a name that no registry could give back. The name that an import keeps only
// while it is in use, after a later one has taken its tag, does not count.
func (c *collector) isImport(ctx context.Context, img images.Image) bool {
	c.mu.Lock()
	_, isRecorded := slices.BinarySearch(c.imports, img.Target.Digest.String())
	c.mu.Unlock()
	return isRecorded || img.Labels[labelRetained] == "" && c.store.imported(ctx, img)
}

// protects reports whether any of these names or digests is protected. known is false until Protect is called.
func (c *collector) protects(refs ...string) (is, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ref := range refs {
		is = is || ref != "" && c.protected[ref]
	}
	return is, c.protected != nil
}

// mustKeep reports whether an image is needed even if its name goes to another. Until it is known what is needed, all are.
func (c *collector) mustKeep(digest string) bool {
	is, known := c.protects(digest)
	return is || !known
}

// trigger makes the collector look soon: space was taken, or something is no longer needed.
func (c *collector) trigger() {
	chans.Notify(c.wake)
}

func (c *collector) isOn() bool { return c.store.cfg.GC.High > 0 && c.store.cfg.GC.High < 100 }

// run collects whenever there may be reason to, until the store is closed.
func (c *collector) run() {
	if !c.isOn() {
		return
	}
	tick := time.NewTicker(gcInterval)
	defer tick.Stop()
	for {
		select {
		case <-c.store.ctx.Done():
			return
		case <-c.wake:
		case <-tick.C:
		}
		err := cmp.Or(c.store.Collect(c.store.ctx), c.removeOldVersions(c.store.ctx))
		if err != nil && !errors.Is(err, ErrBusy) && c.store.ctx.Err() == nil {
			c.store.cfg.Log.Error(err, "cannot collect images, will try again")
		}
	}
}

// ErrBusy means that it is not known now which images are needed. The collector runs again when it is.
var ErrBusy = errors.New("images are being used")

// Collect removes images while the disk is too full.
func (s *Store) Collect(ctx context.Context) error {
	ctx = s.scoped(ctx)
	high, low := s.cfg.GC.High, s.cfg.GC.Low
	before, err := readDiskUsage(s.cfg.DataDir)
	if err != nil || !before.above(high) {
		s.gc.block("")
		return err
	}
	if err := s.gc.dropPartials(ctx); err != nil {
		return err
	}
	var removed []string
	now, reason := before, ""
	for now.above(low) && err == nil {
		var names []string
		if names, reason, err = s.gc.removeOne(ctx); err != nil || len(names) == 0 {
			break
		}
		removed = append(removed, names...)
		now, err = readDiskUsage(s.cfg.DataDir)
	}
	if len(removed) > 0 {
		s.cfg.Log.Info("removed images for lack of space", "images", removed, "before", before.String(), "after", now.String())
		s.cfg.OnEvent(host.Event{Reason: host.ReasonImagesRemoved, Images: removed, Message: fmt.Sprintf("removed %s: %s was %s full, more than %d%%; now it is %s",
			abbreviate(removed), s.cfg.DataDir, before, high, now)})
	}
	if err == nil && !now.above(high) {
		reason = ""
	}
	if err == nil {
		s.gc.block(reason)
	}
	return err
}

// dropPartials deletes what unfinished pulls have fetched of images that nobody wants any more.
func (c *collector) dropPartials(ctx context.Context) error {
	wanted, err := c.wanted()
	if err != nil {
		return err
	}
	return c.store.pulls.partials.drop(ctx, func(name string) bool { return c.isAwaited(name, wanted) })
}

// removeOne removes the least recently used image that nobody needs, with all its names. If there is none, it returns why.
func (c *collector) removeOne(ctx context.Context) (names []string, reason string, err error) {
	if !c.store.removing.TryLock() {
		time.AfterFunc(time.Second, c.trigger)
		return nil, "", ErrBusy
	}
	defer c.store.removing.Unlock()
	all, err := c.candidates(ctx)
	if err != nil {
		return nil, "", err
	}
	victim, left := leastRecentlyUsed(all, time.Now(), c.store.cfg.GC.MinAge)
	if victim == nil {
		return nil, left, nil
	}
	if err := c.removeCandidate(ctx, victim); err != nil {
		return nil, "", err
	}
	return victim.names, "", nil
}

func (c *collector) removeCandidate(ctx context.Context, victim *candidate) error {
	for _, name := range victim.names {
		if err := c.store.remove(ctx, name); err != nil {
			return err
		}
	}
	c.store.forgetUse(victim.digest)
	return nil
}

// block remembers why too little could be removed, and says so when that begins.
func (c *collector) block(reason string) {
	c.mu.Lock()
	begins := c.blocked == "" && reason != ""
	c.blocked = reason
	c.mu.Unlock()
	if begins {
		text := c.warning()
		c.store.cfg.Log.Info(text)
		c.store.cfg.OnEvent(host.Event{Warning: true, Reason: host.ReasonDiskFull, Message: text})
	}
}

func (c *collector) warning() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.blocked == "" {
		return ""
	}
	return fmt.Sprintf("%s is more than %d%% full and no image can be removed: %s", c.store.cfg.DataDir, c.store.cfg.GC.High, c.blocked)
}

// diskUsage is how much of a file system is in use.
type diskUsage struct{ used, total uint64 }

func readDiskUsage(dir string) (diskUsage, error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return diskUsage{}, fmt.Errorf("read disk usage of %s: %w", dir, err)
	}
	block, used := uint64(st.Bsize), st.Blocks-st.Bfree
	idle := min(uint64(volumes.IdlePoolRoom(dir)), used*block) // no image goes for room that the pool gives back
	return diskUsage{used*block - idle, (used + st.Bavail) * block}, nil
}

func (u diskUsage) above(percent int) bool { return u.used*100 > u.total*uint64(percent) }

// String implements fmt.Stringer.
func (u diskUsage) String() string {
	return fmt.Sprintf("%d%% (%s)", u.used*100/max(u.total, 1), v1.Size(meta.Bytes(u.used)))
}

// abbreviate lists the first few of many names.
func abbreviate(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
