package volumes

import (
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// baselinesDir has a directory for the blocks.Tracker of each volume. Despite its prefix, it outlasts a restart.
const baselinesDir = removedPrefix + "baselines"

// baselines keeps the clones by which captures find changes, for as long as they are worth their space.
type baselines struct {
	*env
	mu      sync.Mutex
	volumes map[string]*tracking // by ID
}

// tracking is about the baselines of one volume.
type tracking struct {
	tracker   *blocks.Tracker // not replaced in its directory, since a capture may be using it
	baselines string          // that directory
	expiry    *time.Timer     // nil while there are no baselines
}

// trackerOf returns the tracker of a volume, and prolongs the life of its baselines.
func (b *baselines) trackerOf(id string) *blocks.Tracker {
	dir := b.beside(b.find(id), baselinesDir, id)
	if b.isNearItsSize(id) {
		b.removeBaselines(dir)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.volumes[id] == nil {
		meta.SetEntry(&b.volumes, id, &tracking{})
	}
	x := b.volumes[id]
	if x.baselines != dir {
		if x.expiry != nil {
			x.expiry.Reset(0)
		}
		x.baselines, x.expiry = dir, nil
		x.tracker = blocks.NewTracker(dir, func() bool { return b.hasRoom(id) })
	}
	if x.expiry == nil {
		x.expiry = time.AfterFunc(blocks.MaxTrackedInterval, func() { b.removeBaselines(dir) })
	}
	x.expiry.Reset(blocks.MaxTrackedInterval)
	return x.tracker
}

// hasRoom reports whether half as much again is free as when they are removed.
func (b *baselines) hasRoom(id string) bool {
	return hasHeadroom(b.beside(b.find(id)), 15, 192<<20) && hasHeadroom(b.path(id), 15, 0)
}

// isNearItsSize reports whether a volume may soon be unable to overwrite a shared block, which takes quota.
func (b *baselines) isNearItsSize(id string) bool { return !hasHeadroom(b.path(id), 10, 0) }

// hasHeadroom reports whether a percentage of a directory's quota or disk is free, and at least so many bytes.
// A large one counts as 20 GiB, as it does for the warning of a full disk.
func hasHeadroom(dir string, percent, least int64) bool {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return false
	}
	size, free := min(int64(disk.Blocks)*disk.Bsize, 20<<30), int64(disk.Bavail)*disk.Bsize
	return free > max(size*percent/100, least)
}

// adopt lets those of an earlier run expire like any others.
func (b *baselines) adopt() {
	for _, root := range b.roots() {
		for _, id := range idsIn(filepath.Join(root, baselinesDir)) {
			if b.beside(b.find(id)) == root {
				b.trackerOf(id)
			} else {
				b.removeBaselines(filepath.Join(root, baselinesDir, id))
			}
		}
	}
}

// expire removes those of volumes that are gone, being replaced or nearly full.
func (b *baselines) expire(present []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, x := range b.volumes {
		if x.expiry != nil && (!slices.Contains(present, id) || b.isNearItsSize(id)) {
			x.expiry.Reset(0)
			x.expiry = nil
		}
	}
}

// haveToGo reports whether a volume has baselines, and needs their space.
func (b *baselines) haveToGo(id string) bool {
	b.mu.Lock()
	x := b.volumes[id]
	hasAny := x != nil && x.expiry != nil
	b.mu.Unlock()
	return hasAny && b.isNearItsSize(id)
}

// freeBaselines gives back the space that only serves to make copies cheaper, if it is on the disk of a directory.
func (e *env) freeBaselines(disk string) {
	for _, root := range e.roots() {
		if other, err := onOtherDisk(root, disk); err == nil && !other {
			e.removeBaselines(filepath.Join(root, baselinesDir))
		}
	}
}

// checkSpaceFreeing is like CheckSpace, but gives up the baselines if they are in the way.
func (e *env) checkSpaceFreeing(need int64, to string) error {
	if root := e.beside(to); CheckSpace(need, to) != nil && mayExist(filepath.Join(root, baselinesDir)) {
		e.freeBaselines(root)
		_ = Sync(root) // frees their space
	}
	return CheckSpace(need, to)
}

func (e *env) removeBaselines(dir string) {
	if !mayExist(dir) { // even a removal that finds nothing waits for a frozen disk
		return
	}
	if err := RemoveAll(dir); err != nil {
		e.log.V(1).Info("cannot remove baselines", "cause", err.Error())
	}
}
