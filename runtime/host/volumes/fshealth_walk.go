package volumes

import (
	"io/fs"
	"os"
	"path/filepath"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// countDelay lets ext4 count an error, which it does in the background.
const countDelay = 100 * time.Millisecond

// awaitErrorCount returns when an fsReport includes what a walk of the directory has just met.
// ext4 may skip a bad block of a directory without telling the reader.
func awaitErrorCount(dir string) {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) == nil && disk.Type == unix.EXT4_SUPER_MAGIC {
		<-time.After(countDelay)
	}
}

// isAffected reports whether the metadata of a tree is damaged. It reads no data.
func isAffected(dir string) bool {
	before := readFSHealth(dir)
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err == nil {
			err = readMetadata(path)
		}
		if isDamage(err) {
			return err
		}
		return nil
	})
	if err != nil {
		return true
	}
	awaitErrorCount(dir)
	return readFSHealth(dir).IsWorseThan(before)
}

const ioctlFiemap = 0xc020660b // FS_IOC_FIEMAP

// readMetadata makes the kernel read the inode and the extents of a file.
func readMetadata(path string) error {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return err
	}
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	request := struct { // without room for extents, they are only counted
		_, length uint64
		_         [4]uint32
	}{length: 1 << 62}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), ioctlFiemap, uintptr(unsafe.Pointer(&request))); errno != 0 {
		return errno
	}
	return nil
}
