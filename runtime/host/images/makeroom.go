package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/internal/delay"
)

// An arrival waits up to busyTries times busyPause for other images that are being imported or unpacked.
const (
	busyTries = 20
	busyPause = 250 * time.Millisecond
)

// makeRoom removes what nobody needs until an arrival fits. If even all unused images are not enough, it removes none:
// their registries may be out of reach.
func (c *collector) makeRoom(ctx context.Context, a *arrival, need diskSize) error {
	if !c.isOn() || a.disk.Claim(need) == nil {
		return nil
	}
	if a.isNaming {
		defer c.store.pauseNaming()()
	}
	for tries := 1; ; tries++ {
		err := c.removeFor(ctx, a, need)
		if !errors.Is(err, ErrBusy) || tries == busyTries || !delay.Sleep(ctx, busyPause) {
			return err
		}
	}
}

// pauseNaming lets the collector work in spite of one caller of beginNaming, until resume is called.
func (s *Store) pauseNaming() (resume func()) {
	add := func(n int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pausedImports += n
	}
	add(1)
	return func() { add(-1) }
}

func (c *collector) removeFor(ctx context.Context, a *arrival, need diskSize) error {
	wanted, err := c.wanted()
	if err != nil {
		return err
	}
	if err := c.store.pulls.partials.drop(ctx, func(name string) bool { return a.isOwn(name) || c.isAwaited(name, wanted) }); err != nil {
		return err
	}
	lack, isShort := errors.AsType[*RoomError](a.disk.Claim(need))
	if !isShort {
		return nil
	}
	if !c.store.removing.TryLock() {
		return ErrBusy
	}
	defer c.store.removing.Unlock()
	all, err := c.candidates(ctx)
	if err != nil {
		return err
	}
	now := time.Now()
	unused := slices.DeleteFunc(all, func(i candidate) bool {
		isRecent := now.Sub(i.used).Abs() < c.store.cfg.GC.MinAge
		stays := i.needed != "" || i.imported || isRecent
		return stays || i.digest == a.digest.String()
	})
	if len(unused) == 0 {
		return nil
	}
	gain, err := c.gainOf(ctx, unused, a.layers)
	if missing := lack.Missing(); err != nil || gain.Bytes < missing.Bytes || gain.Inodes < missing.Inodes {
		return err
	}
	slices.SortStableFunc(unused, func(x, y candidate) int { return x.used.Compare(y.used) })
	return c.removeUntilFits(ctx, unused, a, need)
}

func (c *collector) removeUntilFits(ctx context.Context, unused []candidate, a *arrival, need diskSize) (err error) {
	var removed []string
	for _, victim := range unused {
		if err = c.removeCandidate(ctx, &victim); err != nil {
			break
		}
		removed = append(removed, victim.names...)
		if a.disk.Claim(need) == nil {
			break
		}
	}
	if len(removed) > 0 {
		c.store.cfg.Log.Info("removed images to make room for another", "images", removed, "for", a.name)
		c.store.cfg.OnEvent(host.Event{Reason: host.ReasonImagesRemoved, Images: removed,
			Message: fmt.Sprintf("removed %s: %s needs the space", abbreviate(removed), a.name)})
	}
	return err
}

// gainOf returns what the removal of some images frees. Other images and the arriving one may share their layers.
func (c *collector) gainOf(ctx context.Context, unused []candidate, arriving []layer) (sum diskSize, _ error) {
	list, err := c.store.client.ImageService().List(ctx)
	if err != nil {
		return sum, fmt.Errorf("list images: %w", err)
	}
	blobs, chains := map[string]int64{}, map[string]bool{}
	stays := map[string]bool{} // blobs and snapshots; a snapshot may have the digest of a blob, so it gets a prefix
	for _, l := range arriving {
		stays[l.Digest.String()], stays[Snapshotter+l.chain] = true, true
	}
	for _, img := range list {
		isNeeded := !slices.ContainsFunc(unused, func(i candidate) bool { return i.digest == img.Target.Digest.String() })
		_ = c.store.walk(ctx, img.Target, func(d ocispec.Descriptor, info content.Info) { // a damaged one counts in part
			blobs[d.Digest.String()] = info.Size
			stays[d.Digest.String()] = stays[d.Digest.String()] || isNeeded
		})
		for _, l := range c.store.layersOf(ctx, img.Target) {
			chains[l.chain] = true
			stays[Snapshotter+l.chain] = stays[Snapshotter+l.chain] || isNeeded
		}
	}
	for blob, size := range blobs {
		if !stays[blob] {
			sum = sum.Plus(diskSize{Bytes: size, Inodes: 1})
		}
	}
	for chain := range chains {
		if !stays[Snapshotter+chain] {
			usage, _ := c.store.client.SnapshotService(Snapshotter).Usage(ctx, chain) // it may not be unpacked
			sum = sum.Plus(diskSize{Bytes: usage.Size, Inodes: usage.Inodes})
		}
	}
	return sum, nil
}

// isAwaited reports whether a task or a service waits for the pull of an image. wanted are the images of tasks.
func (c *collector) isAwaited(name string, wanted map[string]bool) bool {
	digest := ociarchive.PinnedDigest(name, "")
	is, _ := c.protects(name, digest)
	return wanted[name] || wanted[digest] || is
}
