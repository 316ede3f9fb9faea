//go:build linux

// Package reflink keeps the clone of a file up to date on file systems whose files can share blocks.
//
// Cloning takes time for each extent, and a database can have hundreds of thousands. Listing them is much cheaper.
// A shared block is never overwritten, so where a file and its clone still use the same blocks, nothing has changed.
package reflink

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// minSize is the size below which a file is cloned whole.
	minSize = 256 << 10
	// maxRange is roughly the most that is cloned in one call, during which writers of the file wait.
	maxRange = 4 << 20
)

// Update makes the file to a clone of from. If from is written meanwhile, the clone is only a basis for the next call.
// After an error, to has its former size and any content.
func (c *Cloner) Update(ctx context.Context, to, from int) error {
	var source, clone unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(from, &source), unix.Fstat(to, &clone), unix.Fstatfs(from, &fs)); err != nil {
		return err
	}
	known := c.take(clone.Ino, clone.Size)
	listsExtents := fs.Type == unix.BTRFS_SUPER_MAGIC || fs.Type == unix.XFS_SUPER_MAGIC
	if !listsExtents || source.Dev != clone.Dev || source.Size < minSize {
		if clone.Size > source.Size {
			if err := unix.Ftruncate(to, source.Size); err != nil {
				return err
			}
		}
		return unix.IoctlFileClone(to, from)
	}
	size := source.Size
	known, err := pair{file: from, clone: to, fs: &fs, layout: known, isNew: clone.Size == 0}.update(ctx, size)
	if err == nil {
		c.keep(clone.Ino, known)
	}
	shrunk := errors.Is(err, unix.EINVAL) && unix.Fstat(from, &source) == nil && source.Size < size
	if err == nil || shrunk {
		return nil
	}
	return errors.Join(err, unix.Ftruncate(to, clone.Size))
}

// btrfsListsStaleExtents reports whether FIEMAP_FLAG_SYNC may return before Btrfs has recorded the new extents.
var btrfsListsStaleExtents = sync.OnceValue(func() bool {
	var name unix.Utsname
	var major, minor int
	if unix.Uname(&name) == nil {
		_, _ = fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	}
	return major < 6 || major == 6 && minor < 9
})

// update returns the extents of the clone that it has left as they were.
func (p pair) update(ctx context.Context, size int64) (kept Layout, _ error) {
	clone := func(at, length int64) error {
		r := unix.FileCloneRange{Src_fd: int64(p.file), Src_offset: uint64(at), Dest_offset: uint64(at)}
		r.Src_length = uint64(length)
		return unix.IoctlFileCloneRange(p.clone, &r)
	}
	end := size - size%p.fs.Bsize // a partial block can be cloned only as the end of both files
	if err := unix.Ftruncate(p.clone, end); err != nil {
		return nil, err
	}
	// Cloning waits for the direct writes that are under way, also asynchronous ones. Listing extents does not.
	if err := clone(0, p.fs.Bsize); err != nil {
		return nil, err
	}
	if len(p.layout) > 0 && p.layout[0].start == 0 {
		p.layout = p.layout[1:]
	}
	var done int64 // all from here to the present part differs
	err := p.walk(ctx, end, func(a, b extent) error {
		same := a.sharedWith(b)
		if a.start > done && (same || a.start-done >= maxRange) {
			if err := clone(done, a.start-done); err != nil {
				return err
			}
			done = a.start
		}
		if same {
			done = a.end
		}
		if same && len(kept) < maxKnown {
			kept = append(kept, b)
		}
		return nil
	})
	if err != nil || done == size {
		return kept, err
	}
	return kept, clone(done, 0) // up to the end of the file
}
