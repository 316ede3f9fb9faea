package blocks

import (
	"context"
	"errors"
	"io"
	"maps"
	"math/bits"
	"math/rand/v2"
	"os"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/reflink"
)

// The extract of a file is a nameless clone of its dirty blocks. It is read instead of the file, at the pace of the
// sink, while writers and other captures go on. It gets its blocks in two steps, of which only the first needs a pause.

// denseGroup is the number of dirty blocks from which one read of their group is faster than a read for each.
const denseGroup = groupBlocks / 4

// extractTracked makes extracts of the tracked files, without a pause.
func (c *capture) extractTracked(ctx context.Context, l *listing, files []*changedFile) error {
	return c.Tracker.use(ctx, func() error {
		c.Tracker.prune(l)
		files, err := c.attach(ctx, files, c.isTracked)
		if err == nil {
			files, err = c.catchUp(ctx, files)
		}
		if err == nil {
			files, err = c.beginExtracts(ctx, files)
		}
		if err != nil {
			return err
		}
		return c.completeExtracts(files)
	})
}

// beginExtracts takes from files what their baselines lack.
func (c *capture) beginExtracts(ctx context.Context, files []*changedFile) ([]*changedFile, error) {
	c.extracted = append(c.extracted, files...)
	return c.forEach(ctx, files, func(f *changedFile, from *os.File) (err error) {
		if f.extract, err = tempFile(c.Scratch); err != nil {
			return err
		}
		return f.takeFresh(ctx, from)
	})
}

func (f *changedFile) takeFresh(ctx context.Context, from *os.File) error {
	// Cloning waits for the direct writes that are under way, also asynchronous ones. Listing extents does not.
	if err := errors.Join(f.extract.Truncate(f.Size), reflink.Clone(fd(f.extract), fd(from), 0, Size)); err != nil {
		return err
	}
	end := wholeBlocks(f.Size)
	d, err := reflink.Compare(ctx, fd(from), fd(f.baseline.clone), f.baseline.layout, end)
	if err != nil {
		return err
	}
	f.fresh = blockSet{0: 1}
	for _, r := range d.Ranges {
		f.fresh.add(r.Start, r.End)
		err := reflink.Clone(fd(f.extract), fd(from), wholeBlocks(r.Start), blockCount(r.End)*Size)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	f.fresh.add(end, f.Size)
	if _, err := io.Copy(io.NewOffsetWriter(f.extract, end), io.NewSectionReader(from, end, f.Size-end)); err != nil {
		return err
	}
	if !f.Stamp.holds(from) {
		f.Stamp.Version = 0
	}
	return nil
}

// holds reports whether an open file is as it was when it got the stamp.
func (s Stamp) holds(f *os.File) bool {
	var st unix.Stat_t
	return unix.Fstat(fd(f), &st) == nil && stampOf(&st) == s
}

// completeExtracts takes the other dirty blocks from the baselines, and records the new versions there.
func (c *capture) completeExtracts(files []*changedFile) error {
	for _, f := range files {
		f.dirty = c.dirtyBlocksOf(f)
		if err := f.takeFromBaseline(); err != nil {
			c.detach(f)
			return err
		}
		if f.baseline.name == "" {
			continue
		}
		for f.Stamp.Version == 0 { // it needs a name, but one that no ctime gives
			f.Stamp.Version = rand.Uint64()
		}
		if _, known := c.baseVersions[f.Stamp.Inode]; !known {
			c.baseVersions[f.Stamp.Inode] = f.base.Stamp.Version
		}
		f.baseline.addVersion(version{c.reader, f.Stamp.Version, f.fresh}, c.baseVersions[f.Stamp.Inode])
		c.Tracker.unsaved = true
	}
	return nil
}

func (c *capture) dirtyBlocksOf(f *changedFile) dirtyBlocks {
	recorded, known := f.baseline.find(c.reader, f.base.Stamp.Version)
	if !known || f.base.Stamp.Inode != f.Stamp.Inode {
		return dirtyBlocks{}
	}
	d := dirtyBlocks{from: min(f.Size, f.base.Size) / Size, some: maps.Clone(recorded)}
	d.some.addAll(f.fresh)
	d.some.addAll(c.unscrubbed[f.Stamp.Inode])
	for number, mask := range d.some {
		if bits.OnesCount64(mask) >= denseGroup {
			d.some[number] = wholeGroup
		}
	}
	return d
}

func (f *changedFile) takeFromBaseline() error {
	info, err := f.baseline.clone.Stat()
	if err != nil {
		return err
	}
	limit, rest := min(info.Size(), wholeBlocks(f.Size)), f.dirty.from*Size
	take := func(start, end int64) {
		if err == nil {
			err = reflink.Clone(fd(f.extract), fd(f.baseline.clone), start, min(end, limit))
		}
	}
	missing := blockSet{}
	for number, mask := range f.dirty.some {
		missing[number] = mask &^ f.fresh[number]
	}
	for start, end := range missing.ranges() {
		take(start, min(end, rest))
	}
	for start, end := range f.fresh.ranges() {
		take(rest, start)
		rest = max(rest, end)
	}
	take(rest, limit)
	return err
}

// closeExtract frees its blocks at once. XFS would do so later, and until then they could not be refilled.
func (f *changedFile) closeExtract() {
	if f.extract != nil {
		_ = f.extract.Truncate(0)
		f.extract.Close()
		f.extract = nil
	}
}
