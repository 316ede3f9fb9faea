package gauge

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Tally is what some files take up.
type Tally struct {
	Bytes, Inodes int64
	// NewBytes and NewInodes are the part of the files that were created after a given time.
	NewBytes, NewInodes int64
}

func stat(path string, flags int) (st unix.Statx_t, dev uint64, err error) {
	const fields = unix.STATX_TYPE | unix.STATX_NLINK | unix.STATX_INO | unix.STATX_BLOCKS | unix.STATX_BTIME
	err = unix.Statx(unix.AT_FDCWD, path, flags|unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT, fields, &st)
	return st, unix.Mkdev(st.Dev_major, st.Dev_minor), err
}

func (t *Tally) add(st *unix.Statx_t, since time.Time) {
	bytes := int64(st.Blocks) * 512
	t.Bytes, t.Inodes = t.Bytes+bytes, t.Inodes+1
	if st.Mask&unix.STATX_BTIME != 0 && time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)).After(since) {
		t.NewBytes, t.NewInodes = t.NewBytes+bytes, t.NewInodes+1
	}
}

// CountTree counts the files below a path, without other file systems. Files with several names count once.
func CountTree(top string, since time.Time) (t Tally) {
	if target, err := filepath.EvalSymlinks(top); err == nil { // a host path may be a link to another disk
		top = target
	}
	_, disk, _ := stat(top, 0)
	seen := map[uint64]bool{}
	_ = filepath.WalkDir(top, func(path string, e fs.DirEntry, _ error) error {
		st, dev, err := stat(path, unix.AT_SYMLINK_NOFOLLOW)
		switch {
		case err != nil || e == nil || seen[st.Ino] && dev == disk: // gone, or counted
		case dev != disk && e.IsDir():
			return fs.SkipDir
		case dev == disk:
			if st.Nlink > 1 && !e.IsDir() {
				seen[st.Ino] = true
			}
			t.add(&st, since)
		}
		return nil
	})
	return t
}

// CountDeleted counts the files of a disk that have no name, and take up space because processes have them open. With
// inRoot, those in the root file system of the processes count, too, whose overlay has a device number of its own.
func CountDeleted(pids []int, disk uint64, inRoot bool, since time.Time) (t Tally) {
	seen := map[uint64]bool{}
	for _, pid := range pids {
		_, root, _ := stat(procFile(pid, "root"), 0)
		for file := range openFiles(pid) {
			if name, _ := os.Readlink(file); !strings.HasSuffix(name, " (deleted)") {
				continue
			}
			st, dev, err := stat(file, 0)
			isOnDisk := dev == disk || inRoot && dev == root
			if err == nil && isOnDisk && st.Nlink == 0 && !seen[st.Ino] {
				seen[st.Ino] = true
				t.add(&st, since)
			}
		}
	}
	return t
}

// Disk is a file system.
type Disk struct {
	Device uint64
	// Top is its mount point. Below that, a quota may pass for the size of the disk.
	Top string
	// IsLocal is set if it is on a block device of this machine.
	IsLocal bool
	// IsReadOnly is set if nobody can write to the path. An image like a squashfs has no free block, and lacks none.
	IsReadOnly bool
}

// DiskOf returns the file system that has a path.
func DiskOf(path string) (d Disk, err error) {
	var info unix.Statfs_t
	if _, d.Device, err = stat(path, 0); err != nil {
		return d, err
	}
	for d.Top = path; d.Top != "/"; d.Top = filepath.Dir(d.Top) {
		if _, dev, err := stat(filepath.Dir(d.Top), 0); err != nil || dev != d.Device {
			break
		}
	}
	err = unix.Statfs(path, &info)
	d.IsReadOnly = info.Flags&unix.ST_RDONLY != 0
	const zfsMagic = 0x2fc12fc1
	d.IsLocal = unix.Major(d.Device) != 0 || info.Type == unix.BTRFS_SUPER_MAGIC || info.Type == zfsMagic
	return d, err
}
