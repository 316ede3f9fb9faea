//go:build linux

package durable

import (
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// maxReserve is the size of the reserve. On a small disk it is a sixteenth of that.
	maxReserve = 64 << 20
	// ReserveStep is how much is released at a time.
	ReserveStep = 8 << 20
)

// Reserve is disk space for a time when others have filled the disk: an empty file with allocated blocks, which are released step by step.
type Reserve struct {
	Path string // its directory has to exist

	mu sync.Mutex
}

// Fill allocates what is missing, if that leaves this many bytes to others.
func (r *Reserve) Fill(leave int64) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f, err := os.OpenFile(r.Path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	var disk unix.Statfs_t
	var has unix.Stat_t
	if err := errors.Join(unix.Fstatfs(int(f.Fd()), &disk), unix.Fstat(int(f.Fd()), &has)); err != nil {
		return err
	}
	most := min(maxReserve, int64(disk.Blocks)*disk.Bsize/16/ReserveStep*ReserveStep)
	lacks := most - has.Blocks*512
	if lacks <= 0 || int64(disk.Bavail)*disk.Bsize < lacks+leave {
		return nil
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, most)
	if errors.Is(err, unix.EOPNOTSUPP) { // the file system has no reserve then
		return nil
	}
	return err
}

// Release frees a part of the reserve if the disk has less free space than below. It reports whether it did.
func (r *Reserve) Release(below int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	f, err := os.OpenFile(r.Path, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &disk); err != nil || int64(disk.Bavail)*disk.Bsize >= below {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Size() == 0 || f.Truncate(max(0, info.Size()-ReserveStep)) != nil {
		return false
	}
	return f.Sync() == nil // ext4 reuses blocks only when their release is on disk
}
