//go:build linux

package reflink

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Refill brings gaps of a clone up to date such that the file is in one piece again. Otherwise each scattered write
// would add two extents for good.
//
// It writes the file's data to the clone's old blocks, and has the kernel share those if they are still equal. That is
// atomic and changes neither the content nor the times of the file, so its writers may go on.
func Refill(ctx context.Context, clone, file *os.File, gaps []Range) error {
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_RANDOM)
	var data []byte
	var first int // of the gaps that are written, but not shared yet
	var written int64
	for i, r := range gaps {
		data = slices.Grow(data[:0], int(r.End-r.Start))[:r.End-r.Start]
		n, err := file.ReadAt(data, r.Start)
		if err == nil || errors.Is(err, io.EOF) {
			_, err = clone.WriteAt(data[:n], r.Start)
		}
		// Writers wait while the kernel compares, so both sides should still be in the page cache by then.
		if written += int64(n); err == nil && (written >= maxRange || i == len(gaps)-1) {
			err = shareEqual(int(clone.Fd()), int(file.Fd()), gaps[first:i+1])
			first, written = i+1, 0
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// shareEqual makes a file use the blocks of its clone. A range that was written again remains a gap.
func shareEqual(clone, file int, gaps []Range) error {
	if err := unix.Fdatasync(clone); err != nil { // the file is about to give up blocks that its writer may have synced
		return err
	}
	for _, r := range gaps {
		request := unix.FileDedupeRange{Src_offset: uint64(r.Start), Src_length: uint64(r.End - r.Start),
			Info: []unix.FileDedupeRangeInfo{{Dest_fd: int64(file), Dest_offset: uint64(r.Start)}}}
		if unix.IoctlFileDedupeRange(clone, &request) == nil && request.Info[0].Status >= 0 {
			continue
		}
		if err := Clone(clone, file, r.Start, r.End); err != nil { // the file may be immutable, or at its quota
			return err
		}
	}
	for _, r := range gaps { // the kernel has dropped these pages, which were in use a moment ago
		_ = unix.Fadvise(file, r.Start, r.End-r.Start, unix.FADV_WILLNEED)
	}
	return unix.Fadvise(clone, 0, 0, unix.FADV_DONTNEED)
}
