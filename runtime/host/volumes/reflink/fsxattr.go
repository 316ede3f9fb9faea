//go:build linux

package reflink

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file reads and sets the quota project and the allocation flags of a file.

// Attributes is struct fsxattr of linux/fs.h.
type Attributes struct {
	Flags, ExtentSize, Extents, Project, CowExtentSize uint32
	_                                                  [8]byte
}

// The bits of Attributes.Flags.
const (
	ProjectInherit   = 0x200   // FS_XFLAG_PROJINHERIT
	NoDefrag         = 0x2000  // FS_XFLAG_NODEFRAG
	HasCowExtentSize = 0x10000 // FS_XFLAG_COWEXTSIZE
)

const (
	getAttributesCall = 0x801c581f // FS_IOC_FSGETXATTR
	setAttributesCall = 0x401c5820 // FS_IOC_FSSETXATTR
)

// GetAttributes returns the attributes of a file.
func GetAttributes(f *os.File) (a Attributes, err error) {
	err = ioctl(f, getAttributesCall, &a)
	return a, err
}

// SetAttributes replaces the attributes of a file.
func SetAttributes(f *os.File, a Attributes) error { return ioctl(f, setAttributesCall, &a) }

func ioctl(f *os.File, request uintptr, a *Attributes) error {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(a))) //nolint:gosec // the kernel takes nothing else
	if errno != 0 {
		return errno
	}
	return nil
}
