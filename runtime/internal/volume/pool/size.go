package pool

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
	// MinSize is the size of the smallest pool.
	MinSize meta.Bytes = 512 << 20
	// Off in place of a size asks for volumes in a plain directory. A size of 0 leaves them where they are.
	Off meta.Bytes = -1
)

// ParseSize parses a size, "off" or "". It rounds down to whole MiB, since XFS cannot use every remainder.
func ParseSize(text string) (meta.Bytes, error) {
	switch text {
	case "":
		return 0, nil
	case "off":
		return Off, nil
	}
	size, err := meta.ParseBytes(text)
	if err != nil || size < MinSize {
		return 0, fmt.Errorf("write a size of at least %s, like 20Gi, or off", MinSize)
	}
	return size &^ (1<<20 - 1), nil
}

// Size returns the size of the image, or 0 if there is none.
func (p Pool) Size() meta.Bytes {
	size, _ := p.measure()
	return size
}

func (p Pool) measure() (size, allocated meta.Bytes) {
	var image unix.Stat_t
	if unix.Stat(p.Image(), &image) != nil {
		return 0, 0
	}
	return meta.Bytes(image.Size), meta.Bytes(image.Blocks) * 512
}

// missing returns how much has to be allocated for an image of some size. Holes do not count where they cannot be filled.
func (p Pool) missing(size meta.Bytes) meta.Bytes {
	length, allocated := p.measure()
	if length >= size && p.copyOnWriteDisk() != "" {
		return 0
	}
	return size - allocated
}

// Grow extends a pool that is available and smaller than size. It also completes an interrupted growth, and allocates
// the holes of an image that was trimmed or copied. Otherwise it writes nothing.
func (p Pool) Grow(size meta.Bytes) error {
	if !p.Available() {
		return nil
	}
	err := p.allocate(p.Size())
	if err == nil && size > p.Size() {
		err = p.allocate(size)
	}
	if err := errors.Join(err, growXFS(p.mountPoint(), p.Image(), p.Size())); err != nil {
		return fmt.Errorf("cannot reserve %s for the volume pool: %w", max(size, p.Size()), err)
	}
	return nil
}

// allocate gives the image a size, with a block on the disk for each of its own: XFS shuts down if a write fails.
func (p Pool) allocate(size meta.Bytes) error {
	if p.Size() >= size && p.missing(size) <= 0 {
		return nil
	}
	if err := p.checkRoomForImage(size); err != nil {
		return err
	}
	image, err := os.OpenFile(p.Image(), os.O_RDWR, 0)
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
		return errors.Join(fmt.Errorf("allocate %s: %w", p.Image(), err), image.Truncate(info.Size()))
	}
	return errors.Join(image.Truncate(max(info.Size(), int64(size))), image.Sync())
}

func (p Pool) checkRoomForImage(size meta.Bytes) error {
	return p.checkRoom(p.missing(size))
}

// checkRoom fails unless the disk of the data directory can spare so much. The store, images and logs need it, too.
func (p Pool) checkRoom(need meta.Bytes) error {
	if need <= 0 {
		return nil
	}
	disk, err := statDisk(p.dataDir)
	if err != nil {
		return err
	}
	block := meta.Bytes(disk.Bsize)
	free := meta.Bytes(disk.Bavail) * block
	spare := min(1<<30, meta.Bytes(disk.Blocks)*block/10)
	if need > free-spare {
		return fmt.Errorf("that takes %s more at %s, where %s are free and %s must stay free; free up space there",
			v1.Size(need), p.dataDir, v1.Size(free), v1.Size(spare))
	}
	return nil
}

// statDisk examines the file system on which a directory is, or would be created.
func statDisk(dir string) (disk unix.Statfs_t, err error) {
	err = unix.Statfs(dir, &disk)
	if errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		return statDisk(filepath.Dir(dir))
	}
	return disk, err
}

// sizeFor returns the smallest pool that takes some data. The rest is for the log and metadata of XFS, and for tasks.
func sizeFor(data meta.Bytes) meta.Bytes { return data + data/10 + 128<<20 }
