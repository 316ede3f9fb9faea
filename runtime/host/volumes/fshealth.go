package volumes

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file asks the kernel whether a file system has met damage, whichever process ran into it.

// isDamage reports whether an error means that a disk has not returned what was written to it.
func isDamage(err error) bool {
	return errors.Is(err, unix.EUCLEAN) || errors.Is(err, unix.EBADMSG) || errors.Is(err, unix.EIO)
}

// fsReport is what a file system has found so far. The zero value stands for one that does not tell.
type fsReport struct {
	device uint64
	errors int
}

// IsWorseThan reports whether the same file system has found more since an earlier report.
// A count alone says nothing: ext4 keeps it for years.
func (r fsReport) IsWorseThan(earlier fsReport) bool {
	return r.device == earlier.device && r.errors > earlier.errors
}

// readFSHealth returns the report of the file system that has a directory. It writes nothing.
func readFSHealth(dir string) fsReport {
	var disk unix.Statfs_t
	var st unix.Stat_t
	if unix.Statfs(dir, &disk) != nil || unix.Stat(dir, &st) != nil {
		return fsReport{}
	}
	count, err := 0, errors.ErrUnsupported
	switch disk.Type {
	case unix.EXT4_SUPER_MAGIC:
		count, err = ext4Errors(st.Dev)
	case unix.XFS_SUPER_MAGIC:
		count, err = xfsErrors(dir)
	}
	if err != nil {
		return fsReport{}
	}
	return fsReport{st.Dev, count}
}

func ext4Errors(device uint64) (int, error) {
	link, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(device), unix.Minor(device)))
	if err != nil {
		return 0, err
	}
	text, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(link), "errors_count"))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

const ioctlGroupGeometry = 0xc080583d // XFS_IOC_AG_GEOMETRY

// groupGeometry is struct xfs_ag_geometry.
type groupGeometry struct {
	number uint32
	_      [4]uint32
	sick   uint32 // a bit for each kind of metadata
	_      [104]byte
}

// xfsErrors counts the damaged structures of all allocation groups. Before Linux 6.9, only xfs_scrub marks them.
func xfsErrors(dir string) (count int, _ error) {
	f, err := os.Open(dir)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	for number := uint32(0); ; number++ {
		group := groupGeometry{number: number}
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlGroupGeometry, uintptr(unsafe.Pointer(&group)))
		switch errno {
		case 0:
			count += bits.OnesCount32(group.sick)
		case unix.EUCLEAN, unix.EBADMSG: // the header of the group itself
			return count + 1, nil
		case unix.EINVAL: // past the last group
			return count, nil
		default:
			return 0, errno
		}
	}
}
