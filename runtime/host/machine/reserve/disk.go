package reserve

import (
	"errors"
	"math"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/store/durable"
)

const (
	// step is how much is allocated with one call. XFS wants that much to be free even if the file has it already.
	step = 1 << 20
	// ext4Internal is the most that ext4 counts as free and keeps even from root.
	ext4Internal = 16 << 20
)

// disk is the state of a file system.
type disk struct {
	size    int64
	free    room  // for everybody
	forRoot int64 // free bytes for the node
	kind    uint32
}

// look returns the state of the file system of a path. One that cannot be asked has room.
func look(path string) disk {
	d := disk{free: room{math.MaxInt64, math.MaxInt64}, forRoot: math.MaxInt64}
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil || s.Blocks == 0 {
		return d
	}
	block := int64(s.Bsize) //nolint:unconvert // its type differs between architectures
	d.size, d.free.bytes, d.kind = int64(s.Blocks)*block, int64(s.Bavail)*block, uint32(s.Type)
	if d.forRoot = d.free.bytes; d.kind == unix.EXT4_SUPER_MAGIC {
		d.forRoot = max(d.forRoot, int64(s.Bfree)*block-ext4Internal)
	}
	if s.Files > 0 {
		d.free.inodes = int64(s.Ffree)
	}
	return d
}

// most returns the size of a complete reserve, and last that of its last part.
func (d disk) most() room {
	return room{min(maxBytes, d.size/16/durable.ReserveStep*durable.ReserveStep), maxInodes}
}
func (d disk) last() room { return room{min(lastBytes, d.most().bytes/2), lastInodes} }

// WritesInPlace reports whether the file system of a path can write to allocated blocks while none is free.
// Btrfs and ZFS cannot.
func WritesInPlace(path string) bool {
	return slices.Contains([]uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC}, look(path).kind)
}

// HasRoomForRoot reports whether the node can write so many bytes without a loan, even if nobody else can.
func HasRoomForRoot(path string, bytes int64) bool {
	d := look(path)
	return d.forRoot >= bytes && d.free.inodes >= loanInodes
}

// allocated returns how much of the disk a file has.
func allocated(path string) int64 {
	var s unix.Stat_t
	if unix.Stat(path, &s) != nil {
		return 0
	}
	return s.Blocks * 512
}

// Preallocate makes sure that a file can grow to size on a full disk, and leaves its length as it is.
// It does what it can, and nothing if the file has that room.
func Preallocate(path string, size int64) { (*Loan)(nil).Preallocate(path, size) }

// allocate allocates the first size bytes of a file. While the disk is full, it asks more for room.
func allocate(path string, flags int, mode uint32, size int64, more func() bool) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|flags, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for at := int64(0); at < size; {
		switch err := unix.Fallocate(int(f.Fd()), mode, at, min(step, size-at)); {
		case err == nil:
			at += step
		case errors.Is(err, unix.EOPNOTSUPP): // the file system has no reserve then
			return nil
		case errors.Is(err, unix.EINTR):
		case !errors.Is(err, unix.ENOSPC) || more == nil || !more():
			return &os.PathError{Op: "allocate", Path: path, Err: err}
		}
	}
	return nil
}
