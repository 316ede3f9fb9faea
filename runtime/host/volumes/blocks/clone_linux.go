package blocks

import (
	"context"
	"errors"
	"math"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/reflink"
)

const (
	// minClone is the size below which reading a file is faster than cloning it.
	minClone = 256 << 10
	// minTracked is the size from which a file that changes keeps its baseline.
	minTracked = 1 << 20
	// largeFile is the size from which even one needless read of a file delays a standby.
	largeFile = 32 << 20
	// maxClones bounds the open files. Further ones are read as on any other file system.
	maxClones = 4096
	// maxTracked bounds the list of a tracker. Half of it is kept for large files that change.
	maxTracked = 1024
	// maxLayout is the number of extents that are listed ahead of a pause, in 16 MiB.
	maxLayout = 1 << 19
	// fewRanges can be written and cloned in a short pause.
	fewRanges = 128
)

// isOverwritten reports whether a file has been written since its base, which makes further writes likely.
func (f *changedFile) isOverwritten() bool {
	isSameFile := f.base.Size > 0 && f.base.Stamp.Inode == f.Stamp.Inode
	return isSameFile && (f.Mtime != f.base.Mtime || f.Stamp.Version == 0)
}

// isTracked reports whether a file has a baseline in the tracker, or should get one. The caller holds its lock.
func (c *capture) isTracked(f *changedFile) bool {
	count, isLarge := len(c.Tracker.baselines), f.allocated >= largeFile
	switch {
	case c.Tracker.baselines[f.Stamp.Inode] != nil:
		return true
	case !c.isRepeated, !c.frequent && c.Tracker.hot.has(f.Stamp.Inode): // a backup's clone of a hot file ends with it
		return false
	case isLarge && f.isOverwritten():
		return count < maxTracked && c.Tracker.hasRoom()
	case isLarge && c.frequent, f.allocated >= minTracked && f.isOverwritten():
		return count < maxTracked/2 && c.Tracker.hasRoom()
	}
	return false
}

// deferBusy gives baselines to the files that are being written, which are then read only once, after the freeze.
// A new file is among the others: the copy would be as old as its upload takes.
func (c *capture) deferBusy(ctx context.Context, l *listing, changedAgain bool) (busy, others []*changedFile, err error) {
	isBusy := func(f *changedFile) bool { return changedAgain || f.Stamp.Version == 0 && f.base.Size > 0 }
	willFreeze := slices.ContainsFunc(l.changed, isBusy)
	err = c.Tracker.use(ctx, func() (err error) {
		c.Tracker.prune(l)
		busy, err = c.attach(ctx, l.changed, func(f *changedFile) bool {
			return isBusy(f) || willFreeze && f.isOverwritten() && c.isTracked(f)
		})
		return err
	})
	for _, f := range busy {
		f.skip()
	}
	return busy, slices.DeleteFunc(slices.Clone(l.changed), (*changedFile).hasBaseline), err
}

func (f *changedFile) hasBaseline() bool { return f.baseline != nil }

// attach finds or makes the baselines of the wanted files, as far as the file system can, and returns these files.
// The caller holds the tracker's lock for as long as it uses the baselines.
func (c *capture) attach(ctx context.Context, files []*changedFile, want func(*changedFile) bool) ([]*changedFile, error) {
	if !c.mayShare || c.Reserve(0) != nil {
		return nil, nil
	}
	var attached []*changedFile
	taken := map[uint64]bool{} // subvolumes repeat inode numbers
	for _, f := range files {
		isWanted := f.allocated >= minClone && !taken[f.Stamp.Inode] && want(f)
		if !isWanted || c.isHot(f) {
			continue
		}
		if f.baseline = c.baselineOf(f); f.baseline != nil {
			attached, taken[f.Stamp.Inode] = append(attached, f), true
		}
	}
	attached, err := c.forEach(ctx, attached, func(f *changedFile, from *os.File) error {
		b := f.baseline
		if b.name != "" && f.isOverwritten() && c.fsType == unix.XFS_SUPER_MAGIC {
			limitPreallocation(from, c.fsBlock)
		}
		if info, err := b.clone.Stat(); err != nil || info.Size() > 0 || len(b.versions) > 0 {
			return err
		}
		u, err := b.planUpdate(ctx, from)
		if err != nil {
			return err
		}
		return b.apply(ctx, u, from)
	})
	c.reflinks = c.reflinks || len(attached) > 0
	return attached, err
}

func (c *capture) baselineOf(f *changedFile) *baseline {
	inode := f.Stamp.Inode
	if b, tried := c.baselines[inode]; tried {
		return b
	}
	b := c.Tracker.open(inode)
	if b == nil && c.isTracked(f) {
		b = c.Tracker.create(inode)
	}
	if b == nil && len(c.baselines) < maxClones {
		if clone, err := tempFile(c.Scratch); err == nil {
			b = &baseline{clone: clone}
		}
		c.baselines[inode] = b
	}
	return b
}

// limitPreallocation keeps XFS from setting aside 128 KiB for each write to a shared block. It would not give them back
// while the file is open, so a database would come to take twice its size.
func limitPreallocation(f *os.File, blockSize int64) {
	if a, err := reflink.GetAttributes(f); err == nil && a.Flags&reflink.HasCowExtentSize == 0 {
		a.Flags, a.CowExtentSize = a.Flags|reflink.HasCowExtentSize, uint32(blockSize)
		_ = reflink.SetAttributes(f, a) // XFS frees them when it is full
	}
}

// forEach opens files with baselines and works on them in parallel. It returns those for which that has succeeded.
// The others are read as on any other file system, as with chattr +C on Btrfs, or on an XFS without reflinks.
func (c *capture) forEach(ctx context.Context, files []*changedFile, work func(*changedFile, *os.File) error) ([]*changedFile, error) {
	top, err := openRoot(c.Dir)
	if err != nil {
		return nil, err
	}
	defer top.close()
	var running sync.WaitGroup
	slots, failures := make(chan struct{}, 2*maxWorkers), make([]error, len(files))
	for i, f := range files {
		from, err := top.open(f.Path, unix.O_RDONLY, f.Stamp.Inode)
		if err != nil {
			f.baseline = nil
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			failures[i] = errors.Join(work(f, from), from.Close())
			<-slots
		})
	}
	running.Wait()
	for i, f := range files {
		if failures[i] != nil && !errors.Is(failures[i], ctx.Err()) {
			c.detach(f)
		}
	}
	return slices.DeleteFunc(slices.Clone(files), func(f *changedFile) bool { return !f.hasBaseline() }), context.Cause(ctx)
}

// detach gives up the baseline of a file for the rest of the capture.
func (c *capture) detach(f *changedFile) {
	f.baseline.close()
	f.closeExtract()
	c.Tracker.remove(f.Stamp.Inode)
	f.baseline, c.baselines[f.Stamp.Inode] = nil, nil
}

// catchUp updates baselines while that leaves less to do, so that little is left to write and clone in a pause.
func (c *capture) catchUp(ctx context.Context, files []*changedFile) (_ []*changedFile, err error) {
	for n, before := 0, math.MaxInt; n < 2*maxPasses; n++ {
		files, err = c.forEach(ctx, files, func(f *changedFile, from *os.File) (err error) {
			f.update, err = f.baseline.planUpdate(ctx, from)
			return err
		})
		if err != nil {
			return nil, err
		}
		ranges := 0
		for _, f := range files {
			ranges += len(f.update.Ranges)
			c.Tracker.unsaved = c.Tracker.unsaved || f.update.changes && f.baseline.name != ""
		}
		if c.Tracker.save() != nil {
			break
		}
		files, err = c.forEach(ctx, files, func(f *changedFile, from *os.File) error {
			return f.baseline.apply(ctx, f.update, from)
		})
		if err != nil || ranges < fewRanges || ranges > before/4*3 {
			break
		}
		before = ranges
	}
	return files, err
}

// preparePause does all that a pause would otherwise have to do for the busy files.
func (c *capture) preparePause(ctx context.Context, busy []*changedFile) error {
	busy, err := c.attach(ctx, busy, anyFile)
	if err == nil {
		busy, err = c.catchUp(ctx, busy)
	}
	if err != nil {
		return err
	}
	_, err = c.forEach(ctx, busy, func(f *changedFile, from *os.File) (err error) {
		f.baseline.layout, err = reflink.LayoutOf(fd(f.baseline.clone), maxLayout/len(busy))
		// This writes the dirty pages. A sync would also take their errors, which the file's writer has to see.
		_, unwritten := reflink.LayoutOf(fd(from), 1)
		return errors.Join(err, unwritten)
	})
	return err
}

func anyFile(*changedFile) bool { return true }

// dropChurning removes the baselines of small files that are rewritten or recycled, such as the segments of a busy log.
// They save little, and a synced write to a shared block is slower.
func (c *capture) dropChurning(ctx context.Context, files []*changedFile) error {
	return c.Tracker.use(ctx, func() error {
		for _, f := range files {
			if f.Size < largeFile && (f.sent > f.Size/4 || f.Path != f.base.Path) && f.base.Size > 0 {
				c.Tracker.remove(f.Stamp.Inode)
			}
		}
		return nil
	})
}

func (c *capture) closeClones() {
	for _, b := range c.baselines {
		if b != nil {
			b.close()
		}
	}
	for _, f := range c.extracted {
		f.closeExtract()
	}
}
