package volumes

import (
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes/xfsimage"
)

// poolSpace is the space in a pool and on its disk.
type poolSpace struct {
	used, free meta.Bytes // as tasks see them
	given      meta.Bytes // the part of used that has gone back to the disk
	room       meta.Bytes // by which it can grow
	owed       meta.Bytes // what the disk lacks of poolSpare
	disk       meta.Bytes // its size
}

func spaceOf(pool xfsimage.Image) poolSpace {
	var in unix.Statfs_t
	if unix.Statfs(pool.MountPoint(), &in) != nil || in.Type != unix.XFS_SUPER_MAGIC {
		return poolSpace{}
	}
	block := meta.Bytes(in.Bsize)
	disk, _ := xfsimage.StatDisk(pool.Dir) // one that does not answer has no room either
	return poolSpace{
		used: meta.Bytes(in.Blocks-in.Bavail) * block, free: meta.Bytes(in.Bavail) * block,
		given: pool.Size() - pool.Usable(), room: pool.Room(), owed: max(-pool.Leeway(), 0),
		disk: meta.Bytes(disk.Blocks) * meta.Bytes(disk.Bsize),
	}
}

// data returns what the content of the pool takes.
func (s poolSpace) data() meta.Bytes { return s.used - s.given }

// The free space of a pool.
const (
	minHeadroom  = 64 << 20   // on a full disk
	copyHeadroom = 128 << 20  // for the copies of a standby, which ask for room before they write
	taskHeadroom = 512 << 20  // more than tasks write before the pool has grown
	maxHeadroom  = 2752 << 20 // while they fill it, or on a large disk; refilled just above 2 GiB
)

// poolDemand is what the volumes ask of their pool.
type poolDemand struct {
	promised   meta.Bytes // the sum of their sizes
	onlyCopies bool       // no task writes to the pool
	starting   bool       // a task is about to start
	recent     meta.Bytes // by how much they have just grown
}

func wholeSteps(n meta.Bytes) meta.Bytes {
	return (n + xfsimage.Step - 1) / xfsimage.Step * xfsimage.Step
}

// wanted returns how much should be free in a pool.
func (s poolSpace) wanted(d poolDemand) meta.Bytes {
	free := max(copyHeadroom, (d.promised-s.data())/3*4)
	if !d.onlyCopies {
		burst := min(max(taskHeadroom+2*d.recent, s.forPreallocation(d)), maxHeadroom)
		quarter := max(s.data()/3, (s.used+s.free)/4) // some databases stop on a disk that seems nearly full
		free = max(free, burst, quarter)
	}
	return min(free, s.share(d))
}

// forPreallocation returns the room for a fallocate, for which no growth comes in time. Programs allocate their first
// file as they start, and later ones of the same size. A pool is refilled at three quarters, hence the extra third.
func (s poolSpace) forPreallocation(d poolDemand) meta.Bytes {
	largest := s.disk / 16
	if !d.starting {
		largest = min(largest, s.data())
	}
	return largest * 4 / 3
}

// share returns how much a pool may hold in advance. Images need room too, so that is half of what is left.
func (s poolSpace) share(d poolDemand) meta.Bytes {
	left := s.free + s.room - s.owed
	least := min(taskHeadroom/2+d.recent, taskHeadroom)
	return max(left/2, min(left, least), minHeadroom)
}

// growth returns by how much a pool should grow.
func (s poolSpace) growth(d poolDemand) meta.Bytes {
	wanted := s.wanted(d)
	if s.free >= wanted/4*3 {
		return 0
	}
	return min(wholeSteps(wanted-s.free), s.room)
}

// surplus returns how much a pool should give back to its disk, if it is to have so much free.
func (s poolSpace) surplus(wanted meta.Bytes) meta.Bytes {
	if s.free < wanted+wanted/4+xfsimage.Step {
		return 0
	}
	return (s.free - wanted) / xfsimage.Step * xfsimage.Step
}

// growPool grows the pool if that is due. It also completes a change that was interrupted, and fills holes in the image.
func (f folders) growPool(d poolDemand) error {
	return resize(f.pool(), func(s poolSpace) meta.Bytes { return s.growth(d) })
}

func (f folders) shrinkPool(d poolDemand) error {
	return resize(f.pool(), func(s poolSpace) meta.Bytes { return -s.surplus(s.wanted(d)) })
}

// poolBeside returns the automatic pool whose image shares its disk with a path in the data directory.
func poolBeside(path string) (xfsimage.Image, bool) {
	for dir := path; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if pool := PoolOf(dir); pool.Size() > 0 {
			other, err := onOtherDisk(path, pool.Dir)
			return pool, err == nil && !other
		}
	}
	return xfsimage.Image{}, false
}

// IdlePoolRoom returns how many bytes the automatic pool gives back to the disk of a path in the data directory as that fills.
func IdlePoolRoom(path string) int64 {
	pool, ok := poolBeside(path)
	if !ok {
		return 0
	}
	return int64(spaceOf(pool).surplus(minHeadroom))
}

// ReleaseIdlePoolRoom gives the disk of a path so many bytes of IdlePoolRoom now, and reports whether it could.
func ReleaseIdlePoolRoom(path string, bytes int64) bool {
	pool, ok := poolBeside(path)
	if !ok || int64(spaceOf(pool).surplus(minHeadroom)) < bytes {
		return false
	}
	return resize(pool, func(s poolSpace) meta.Bytes { return -min(wholeSteps(meta.Bytes(bytes)), s.surplus(minHeadroom)) }) == nil
}

// shrinkBeside gives the disk of a path more free bytes from the idle room of the pool, and reports whether it could.
func shrinkBeside(path string, missing int64) bool {
	pool, ok := poolBeside(path)
	if !ok || int64(spaceOf(pool).surplus(taskHeadroom)) < missing {
		return false
	}
	return resize(pool, func(s poolSpace) meta.Bytes { return -s.surplus(taskHeadroom) }) == nil
}

func resize(pool xfsimage.Image, change func(poolSpace) meta.Bytes) error {
	poolMu.Lock()
	defer poolMu.Unlock()
	err := pool.Resize(pool.Usable())
	if by := change(spaceOf(pool)); by < 0 || by > 0 && err == nil { // a smaller pool may fit where this one does not
		return pool.Resize(pool.Usable() + by)
	}
	return err
}

// poolAround returns the automatic pool that a path is in.
func poolAround(path string) (xfsimage.Image, bool) {
	dataDir, _, ok := strings.Cut(path+"/", PoolOf("/").MountPoint()+"/")
	return PoolOf(dataDir + "/"), ok
}

// RoomToGrow returns how many bytes the file system of a path can still gain, which is 0 outside the automatic pool.
func RoomToGrow(path string) int64 {
	if pool, ok := poolAround(path); ok {
		return int64(pool.Room())
	}
	return 0
}

// growAround gives the file system of a path more free bytes, and reports whether it could.
func growAround(path string, missing int64) bool {
	more := wholeSteps(meta.Bytes(missing + missing/16)) // XFS keeps some of it
	if int64(more) > RoomToGrow(path) {
		return false
	}
	pool, _ := poolAround(path)
	return resize(pool, func(poolSpace) meta.Bytes { return more }) == nil
}
