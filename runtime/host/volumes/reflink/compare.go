//go:build linux

package reflink

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"
)

// Range is a part of a file.
type Range struct {
	Start, End int64
	// Gap means that the file has left a small gap in a run of blocks that it shares with its clone, and that only the
	// clone uses the blocks in the gap. See Refill.
	Gap bool
}

// maxGap is the size from which a fragment does no harm.
const maxGap = 1 << 20

// Difference says where a file and its clone may differ.
type Difference struct {
	Ranges []Range // in order
	// Fragments is the number of runs of blocks in the clone.
	Fragments int
}

// Layout is where the blocks of a file are. It halves the time of Compare while the file is unchanged.
type Layout []extent

// LayoutOf lists at most limit extents of a file.
func LayoutOf(fd int, limit int) (l Layout, err error) {
	var st unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(fd, &st), unix.Fstatfs(fd, &fs)); err != nil {
		return nil, err
	}
	all := &extents{fd: fd, blockSize: fs.Bsize}
	for at := int64(0); at < st.Size && len(l) < limit; at = l[len(l)-1].end {
		e, err := all.at(at)
		if err != nil {
			return nil, err
		}
		l = append(l, e)
	}
	return l, nil
}

// Compare compares the first size bytes of a file and its clone on XFS or Btrfs, without reading any. Beyond its end,
// each counts as a hole. The layout is that of the clone, or nil.
func Compare(ctx context.Context, file, clone int, layout Layout, size int64) (d Difference, _ error) {
	var fs unix.Statfs_t
	var st unix.Stat_t
	if err := errors.Join(unix.Fstatfs(file, &fs), unix.Fstat(clone, &st)); err != nil {
		return d, err
	}
	btrfs := fs.Type == unix.BTRFS_SUPER_MAGIC
	both := pair{file: file, clone: clone, fs: &fs, layout: layout, isNew: st.Size == 0}
	var last Range       // the part before at, if it differs
	var couldRefill bool // that part
	previous := extent{flags: extentUnwritten}
	err := both.walk(ctx, size, func(a, b extent) error {
		continuesRun := b.sharedWith(previous)
		if !continuesRun {
			d.Fragments++
		}
		last.Gap = last.Gap || couldRefill && continuesRun
		d.add(last)
		last = Range{}
		if !a.sharedWith(b) {
			writesInPlace := !btrfs && b.flags == 0 && !b.shared
			couldRefill = writesInPlace && a.flags == 0 && a.end-a.start < maxGap
			last = Range{Start: a.start, End: a.end, Gap: couldRefill && continuesRun}
		}
		previous = b
		return nil
	})
	d.add(last)
	return d, err
}

// pair is a file with its clone.
type pair struct {
	file, clone int
	fs          *unix.Statfs_t
	layout      Layout // of the clone, as far as it is known
	isNew       bool   // the clone has no data yet
}

// walk divides the first size bytes into parts that lie in one extent on each side, and visits them in order.
func (p pair) walk(ctx context.Context, size int64, visit func(inFile, inClone extent) error) error {
	if p.fs.Type == unix.BTRFS_SUPER_MAGIC && !p.isNew && btrfsListsStaleExtents() {
		if err := unix.Syncfs(p.file); err != nil {
			return err
		}
	}
	file := &extents{fd: p.file, blockSize: p.fs.Bsize}
	clone := &extents{fd: p.clone, blockSize: p.fs.Bsize, known: p.layout}
	for at := int64(0); at < size; {
		a, errA := file.at(at)
		b, errB := clone.at(at)
		if err := errors.Join(errA, errB, ctx.Err()); err != nil {
			return err
		}
		next := min(a.end, b.end, size)
		if err := visit(a.part(at, next), b.part(at, next)); err != nil {
			return err
		}
		at = next
	}
	return nil
}

func (d *Difference) add(r Range) {
	if r.Start == r.End {
		return
	}
	if n := len(d.Ranges); n > 0 {
		last := &d.Ranges[n-1]
		if last.End == r.Start && last.Gap == r.Gap && r.End-last.Start <= maxRange {
			last.End = r.End
			return
		}
	}
	d.Ranges = append(d.Ranges, r)
}

// Clone makes a range of one file share the blocks of another, after the direct writes that are under way have ended.
// It does nothing if the source has shrunk to less.
func Clone(to, from int, start, end int64) error {
	if start >= end {
		return nil
	}
	err := unix.IoctlFileCloneRange(to, &unix.FileCloneRange{
		Src_fd: int64(from), Src_offset: uint64(start), Src_length: uint64(end - start), Dest_offset: uint64(start),
	})
	var source unix.Stat_t
	if errors.Is(err, unix.EINVAL) && unix.Fstat(from, &source) == nil && source.Size < end {
		return nil
	}
	return err
}
