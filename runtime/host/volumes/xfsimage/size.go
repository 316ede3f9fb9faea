package xfsimage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const (
	// MinSize is the size of the smallest image.
	MinSize meta.Bytes = 512 << 20
	// GroupSize is the size of the allocation groups of an image that was created with MinSize. One that is in use should
	// grow by whole groups: see growXFS.
	GroupSize = 256 << 20
	// Step is the unit in which an image gives space back to its disk, and takes it again.
	Step = 32 << 20
)

const zfsMagic = 0x2fc12fc1

// CopyOnWrite names the file systems that need a free block for each write, whatever fallocate has answered.
var CopyOnWrite = map[uint32]string{zfsMagic: "ZFS", unix.BTRFS_SUPER_MAGIC: "Btrfs", unix.BCACHEFS_SUPER_MAGIC: "bcachefs"}

// CopyOnWriteDisk returns the name of the image's file system if that cannot reserve space, or "".
func (m Image) CopyOnWriteDisk() string {
	disk, _ := StatDisk(m.Dir)
	return CopyOnWrite[uint32(disk.Type)]
}

// Size returns the size of the image, or 0 if there is none.
func (m Image) Size() meta.Bytes {
	size, _ := measure(m.File())
	return size
}

func measure(file string) (size, allocated meta.Bytes) {
	var image unix.Stat_t
	if unix.Stat(file, &image) != nil {
		return 0, 0
	}
	return meta.Bytes(image.Size), meta.Bytes(image.Blocks) * 512
}

// missing returns how much has to be allocated for an image of some size. Holes do not count where they cannot be filled.
func (m Image) missing(size meta.Bytes) meta.Bytes {
	length, allocated := measure(m.File())
	if length >= size && m.CopyOnWriteDisk() != "" {
		return 0
	}
	return size - allocated
}

// Grow extends an image that is mounted and smaller than size. It also completes an interrupted growth, and allocates
// the holes of an image that was trimmed or copied. Otherwise it writes nothing.
func (m Image) Grow(size meta.Bytes) error {
	err := m.allocate(m.Size())
	if err == nil && size > m.Size() {
		err = m.allocate(size)
	}
	if err := errors.Join(err, growXFS(m.MountPoint(), m.File(), m.Size())); err != nil {
		return fmt.Errorf("cannot reserve %s for the volume pool: %w", max(size, m.Size()), err)
	}
	return nil
}

// allocate gives the image a size, with a block on the disk for each of its own: XFS shuts down if a write fails.
func (m Image) allocate(size meta.Bytes) error {
	if m.Size() >= size && m.missing(size) <= 0 {
		return nil
	}
	if err := m.CheckRoomFor(size); err != nil {
		return err
	}
	image, err := os.OpenFile(m.File(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer image.Close()
	info, err := image.Stat()
	if err != nil {
		return err
	}
	// The size changes last, so that the file system never grows into space that is not reserved.
	if err := unix.Fallocate(int(image.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, int64(size)); err != nil {
		return errors.Join(fmt.Errorf("allocate %s: %w", m.File(), err), image.Truncate(info.Size()))
	}
	return errors.Join(image.Truncate(max(info.Size(), int64(size))), image.Sync())
}

// CheckRoomFor fails unless the disk can spare what the image lacks of a size.
func (m Image) CheckRoomFor(size meta.Bytes) error {
	return m.CheckRoom(m.missing(size))
}

// CheckRoom fails unless the disk of the image can spare so much. The store, images and logs need it, too.
func (m Image) CheckRoom(need meta.Bytes) error {
	if need <= 0 {
		return nil
	}
	disk, err := StatDisk(filepath.Dir(m.Dir))
	if err != nil {
		return err
	}
	free, spare := m.freeAndReserved(&disk)
	if need > free-spare {
		return fmt.Errorf("that takes %s more at %s, where %s are free and %s must stay free; free up space there",
			v1.Size(need), filepath.Dir(m.Dir), v1.Size(free), v1.Size(spare))
	}
	return nil
}

// Room returns by how much Resize could grow the image: by what it has given back, and then by whole groups.
func (m Image) Room() meta.Bytes {
	usable, group := m.Usable(), m.groupSize()
	most := usable + max(m.Leeway(), 0)/Step*Step
	if size := m.Size(); most > size {
		most = max(size, most/group*group)
	}
	return most - usable
}

// Leeway returns what the disk has free beyond Spare. It is negative if others have taken some of that.
func (m Image) Leeway() meta.Bytes {
	disk, _ := StatDisk(m.Dir) // a disk that does not answer has none
	free, reserved := m.freeAndReserved(&disk)
	return free - reserved
}

// InitialSize returns the size at which to create an image that may come to fill its disk. That decides the size of its
// groups: XFS is slow with thousands of them, but large ones make a small pool look full, since it has at least two.
func (m Image) InitialSize() meta.Bytes {
	disk, _ := StatDisk(m.Dir)
	size, room := meta.Bytes(disk.Blocks)*meta.Bytes(disk.Bsize), m.Room()
	switch {
	case size > 512<<30 && room >= 2*largeSize:
		return largeSize
	case size > 64<<30 && room >= 2*mediumSize:
		return mediumSize
	}
	return MinSize
}

func (m Image) freeAndReserved(disk *unix.Statfs_t) (free, reserved meta.Bytes) {
	block := meta.Bytes(disk.Bsize)
	return meta.Bytes(disk.Bavail) * block, min(m.Spare, meta.Bytes(disk.Blocks)*block/10)
}

// StatDisk examines the file system on which a directory is, or would be created.
func StatDisk(dir string) (disk unix.Statfs_t, err error) {
	err = unix.Statfs(dir, &disk)
	if errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		return StatDisk(filepath.Dir(dir))
	}
	return disk, err
}

// SizeFor returns the smallest pool that takes some data. The rest is for the log and metadata of XFS, and for tasks.
func SizeFor(data meta.Bytes) meta.Bytes { return data + data/10 + 128<<20 }
