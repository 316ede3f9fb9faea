// Package reserve keeps room for a node on a disk that others have filled.
//
// What is released to a full file system belongs to whoever asks first, and a writer that retries always asks first.
// So room is allocated beforehand in the files that will need it, and is otherwise lent while the tasks are frozen.
package reserve

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/store/durable"
)

const (
	// maxBytes is the size of the reserve, which takes at most a sixteenth of a disk. Its last part, half of it at most,
	// is only lent.
	maxBytes, lastBytes   = 64 << 20, 16 << 20
	maxInodes, lastInodes = 1024, 768
	// giftBytes lets PostgreSQL add a segment to its log. The disk still counts as full, so no new service takes it.
	giftBytes, giftInodes = 20 << 20, 48
	// plenty is how many gifts must stay free when the bytes beyond the last part are taken.
	plenty = 5
)

// Reserve is the file "reserve" of a data directory, whose blocks are allocated, and the empty files in
// "reserve-inodes". A nil one has nothing.
type Reserve struct {
	// Freeze calls work while the tasks of the node are frozen, or fails. It may be nil.
	Freeze func(ctx context.Context, work func(context.Context) error) error

	dir string

	lending  sync.Mutex // held during a loan
	nextLoan time.Time

	mu     sync.Mutex
	inodes int64 // the number of empty files, -1 until they are counted
}

// In returns the reserve of a data directory, which need not exist yet.
func In(dir string) *Reserve { return &Reserve{dir: dir, inodes: -1} }

// room is an amount of a disk.
type room struct{ bytes, inodes int64 }

func (r *Reserve) file() string     { return filepath.Join(r.dir, "reserve") }
func (r *Reserve) inodeDir() string { return filepath.Join(r.dir, "reserve-inodes") }

// Fill takes what the reserve lacks, as far as the disk can spare it.
func (r *Reserve) Fill() error {
	if !r.lending.TryLock() {
		return nil
	}
	defer r.lending.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	d, has := look(r.dir), r.size()
	var want room
	if d.free.bytes >= d.last().bytes-has.bytes+2*giftBytes {
		want.bytes = d.last().bytes
	}
	if d.free.bytes >= d.most().bytes-has.bytes+plenty*giftBytes {
		want.bytes = d.most().bytes
	}
	if d.free.bytes >= giftBytes && d.free.inodes >= maxInodes-has.inodes+maxInodes/2 {
		want.inodes = maxInodes
	}
	return r.grow(want)
}

// Give releases room to whoever takes it, if the disk is full and more than the last part is left.
// It reports whether it did.
func (r *Reserve) Give() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := look(r.dir)
	var gift room
	if d.free.bytes < giftBytes-step {
		gift.bytes = giftBytes - d.free.bytes
	}
	if d.free.inodes < giftInodes/2 {
		gift.inodes = giftInodes - d.free.inodes
	}
	return r.shrink(gift, d.last())
}

// Release releases a piece even of the last part, and reports whether there was one.
func (r *Reserve) Release() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shrink(room{bytes: durable.ReserveStep}, room{})
}

// size returns what the reserve has. The caller holds the lock, as for grow and shrink.
func (r *Reserve) size() room {
	if r.inodes < 0 {
		files, _ := os.ReadDir(r.inodeDir()) // without it there are none
		r.inodes = int64(len(files))
	}
	return room{allocated(r.file()), r.inodes}
}

// grow makes the reserve as large as to, or as the disk allows.
func (r *Reserve) grow(to room) error {
	has := r.size()
	var err error
	if has.bytes < to.bytes {
		err = allocate(r.file(), os.O_CREATE, 0, to.bytes, nil)
	}
	if has.inodes >= to.inodes {
		return err
	}
	if failed := os.MkdirAll(r.inodeDir(), 0o700); failed != nil {
		return errors.Join(err, failed)
	}
	for ; r.inodes < to.inodes; r.inodes++ {
		if failed := os.WriteFile(r.inodeFile(r.inodes), nil, 0o600); failed != nil {
			return errors.Join(err, failed)
		}
	}
	return err
}

func (r *Reserve) inodeFile(n int64) string {
	return filepath.Join(r.inodeDir(), strconv.FormatInt(n, 10))
}

// shrink releases room, but leaves keep. It reports whether it has released any.
func (r *Reserve) shrink(by, keep room) (released bool) {
	has := r.size()
	for ; r.inodes > max(has.inodes-by.inodes, keep.inodes); r.inodes-- {
		released = os.Remove(r.inodeFile(r.inodes-1)) == nil || released
	}
	f, err := os.OpenFile(r.file(), os.O_WRONLY, 0)
	if err != nil {
		return released
	}
	defer f.Close()
	size, err := f.Seek(0, unix.SEEK_END)
	to := max(min(size, has.bytes)-by.bytes, keep.bytes)
	if err != nil || by.bytes == 0 || to >= size || f.Truncate(to) != nil {
		return released
	}
	return f.Sync() == nil // ext4 reuses blocks only when their release is on disk
}
