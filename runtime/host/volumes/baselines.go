package volumes

import (
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/volume/blocks"
)

// baselinesDir has a directory for the blocks.Tracker of each volume. Releases that would not watch its size remove it
// at their start, because of its prefix.
const baselinesDir = removedPrefix + "baselines"

// baselinesLife is how long baselines are kept without a capture. It covers a daily backup.
const baselinesLife = 26 * time.Hour

// tracking is the part of a volume's state that is about its baselines. The store's lock guards it.
type tracking struct {
	tracker *blocks.Tracker // never replaced, since a capture may be using it
	expiry  *time.Timer     // nil while there are no baselines
}

// trackerOf returns the tracker of a volume, and prolongs the life of its baselines.
func (k *Store) trackerOf(id string) *blocks.Tracker {
	x, dir := k.volume(id), filepath.Join(k.dir, baselinesDir, id)
	k.mu.Lock()
	defer k.mu.Unlock()
	if x.tracker == nil {
		x.tracker = blocks.NewTracker(dir, k.hasRoomForBaselines)
	}
	if x.expiry == nil {
		x.expiry = time.AfterFunc(baselinesLife, func() { k.removeBaselines(dir) })
	}
	x.expiry.Reset(baselinesLife)
	return x.tracker
}

// hasRoomForBaselines reports whether half as much again is free as when the node calls FreeBaselines.
func (k *Store) hasRoomForBaselines() bool {
	var disk unix.Statfs_t
	if unix.Statfs(k.dir, &disk) != nil {
		return false
	}
	size, free := int64(disk.Blocks)*disk.Bsize, int64(disk.Bavail)*disk.Bsize
	return free > min(max(size*15/100, 192<<20), 3<<30)
}

// FreeBaselines gives back the space that only serves to make copies cheaper, if it is on the disk of a directory.
func (k *Store) FreeBaselines(disk string) {
	if other, err := onOtherDisk(k.dir, disk); err == nil && !other {
		k.removeBaselines(filepath.Join(k.dir, baselinesDir))
	}
}

func (k *Store) removeBaselines(dir string) {
	if err := RemoveAll(dir); err != nil {
		k.log.V(1).Info("cannot remove baselines", "cause", err.Error())
	}
}

// adoptBaselines lets those of an earlier run expire like any others.
func (k *Store) adoptBaselines() {
	for _, id := range idsIn(filepath.Join(k.dir, baselinesDir)) {
		k.trackerOf(id)
	}
}

// expireBaselines removes those of volumes whose data is gone or being replaced. The caller holds the lock.
func (k *Store) expireBaselines() {
	for id, x := range k.volumes {
		if x.expiry != nil && !slices.Contains(k.present, id) {
			x.expiry.Reset(0)
			x.expiry = nil
		}
	}
}
