//go:build linux

package reflink

import (
	"math"
	"unsafe"

	"golang.org/x/sys/unix"
)

// From linux/fiemap.h.
const (
	ioctlFiemap = 0xc020660b
	flagSync    = 0x1

	extentLast      = 0x1
	extentUnwritten = 0x800
	extentMerged    = 0x1000
	extentShared    = 0x2000
)

type fiemap struct {
	start, length           uint64
	flags, mapped, count, _ uint32
	extents                 [512]fiemapExtent
}

type fiemapExtent struct {
	logical, physical, length int64
	_                         [2]uint64
	flags                     uint32
	_                         [3]uint32
}

// extent is a part of a file that lies in one place. A hole counts as an unwritten extent.
type extent struct {
	start, end, physical int64
	flags                uint32
	shared               bool // with any other file
}

// sharedWith reports whether two extents are certain to have the same content where they overlap.
// Compressed ones never are: Btrfs does not say which part of one is used, and may list two as one.
func (a extent) sharedWith(b extent) bool {
	if a.flags != b.flags {
		return false
	}
	switch a.flags {
	case 0:
		return a.physical-a.start == b.physical-b.start
	case extentUnwritten:
		return true
	}
	return false
}

func (a extent) part(start, end int64) extent {
	if a.flags == 0 {
		a.physical += start - a.start
	}
	a.start, a.end = start, end
	return a
}

// extents lists the extents of a file in order, after it has written the file's dirty pages.
type extents struct {
	fd        int
	blockSize int64
	known     []extent // for which the kernel is not asked
	request   fiemap
	left      []fiemapExtent
	listed    int64 // the offset up to which left is complete
}

// at returns the extent at an offset. The first offset is 0, and each one is larger than the one before.
func (x *extents) at(offset int64) (extent, error) {
	for len(x.known) > 0 && x.known[0].end <= offset {
		x.known = x.known[1:]
	}
	limit := int64(math.MaxInt64)
	if len(x.known) > 0 {
		limit = x.known[0].start
	}
	if offset >= limit {
		return x.known[0], nil
	}
	if offset >= x.listed {
		if err := x.fetch(offset, limit); err != nil {
			return extent{}, err
		}
	}
	for ; len(x.left) > 0; x.left = x.left[1:] {
		e := x.left[0]
		if e.logical > offset {
			return extent{start: offset, end: min(e.logical, limit), flags: extentUnwritten}, nil
		}
		if end := x.end(e); end > offset {
			flags := e.flags &^ (extentLast | extentMerged | extentShared)
			return extent{e.logical, end, e.physical, flags, e.flags&extentShared != 0}, nil
		}
	}
	return extent{start: offset, end: x.listed, flags: extentUnwritten}, nil
}

func (x *extents) end(e fiemapExtent) int64 {
	return (e.logical + e.length + x.blockSize - 1) / x.blockSize * x.blockSize
}

func (x *extents) fetch(offset, limit int64) error {
	r := &x.request
	*r = fiemap{start: uint64(offset), length: uint64(limit - offset), count: uint32(len(r.extents))}
	if offset == 0 {
		r.flags = flagSync
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(x.fd), ioctlFiemap, uintptr(unsafe.Pointer(r))); errno != 0 {
		return errno
	}
	x.left, x.listed = r.extents[:r.mapped], limit
	if r.mapped == 0 {
		return nil
	}
	if end := x.end(x.left[r.mapped-1]); end > offset { // only an empty answer proves that nothing follows
		x.listed = end
	}
	return nil
}
