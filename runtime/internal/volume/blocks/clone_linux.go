package blocks

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// minClone is the size below which reading a file is faster than cloning it.
	minClone = 256 << 10
	// maxClones bounds the open files. Further ones are read as on any other file system.
	maxClones = 4096
)

// cloneBusy clones the files that are being written, which are then read only once, after the freeze.
// It returns the others. A new file is among those: its clone would hold on to space for as long as the upload takes.
func (c *capture) cloneBusy(ctx context.Context, l *listing, changedAgain bool) ([]*changedFile, error) {
	cloned, others, err := c.clone(ctx, l.changed, func(f *changedFile) bool {
		return changedAgain || f.Stamp.Version == 0 && f.base.Size > 0
	})
	for _, f := range cloned {
		f.skip()
	}
	return others, err
}

// catchUpClones updates the clones while that gets faster, so that little is left to write and clone in the pause.
func (c *capture) catchUpClones(ctx context.Context, l *listing) error {
	before := time.Duration(math.MaxInt64)
	for range 2 * maxPasses {
		began := time.Now()
		_, _, err := c.clone(ctx, l.changed, func(f *changedFile) bool { return f.clone != nil })
		took := time.Since(began)
		if err != nil || took < shortPause || took > before/10*9 {
			return err
		}
		before = took
	}
	return nil
}

// clone creates or updates the clones of the wanted files, as far as the file system can.
func (c *capture) clone(
	ctx context.Context, files []*changedFile, want func(*changedFile) bool,
) (cloned, others []*changedFile, err error) {
	mayShare := c.fsType == unix.XFS_SUPER_MAGIC || c.fsType == unix.BTRFS_SUPER_MAGIC
	if !mayShare || c.Reserve(0) != nil {
		return nil, files, nil
	}
	top, err := openRoot(c.Dir)
	if err != nil {
		return nil, nil, err
	}
	defer top.close()
	var running sync.WaitGroup
	slots, failures := make(chan struct{}, 2*maxWorkers), make([]error, len(files))
	taken := map[uint64]bool{} // subvolumes repeat inode numbers
	for i, f := range files {
		wanted := f.allocated >= minClone && want(f) && !taken[f.Stamp.Inode]
		if !wanted || ctx.Err() != nil {
			continue
		}
		taken[f.Stamp.Inode] = true
		if _, tried := c.clones[f.Stamp.Inode]; !tried && len(c.clones) < maxClones {
			c.clones[f.Stamp.Inode], _ = tempFile(c.Scratch) // without it the file is read
		}
		f.clone = c.clones[f.Stamp.Inode]
		if f.clone == nil {
			continue
		}
		from, err := top.open(f.Path, unix.O_RDONLY, f.Stamp.Inode)
		if err != nil {
			f.clone = nil
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			failures[i] = errors.Join(c.cloner.Update(ctx, int(f.clone.Fd()), int(from.Fd())), from.Close())
			<-slots
		})
	}
	running.Wait()
	for i, f := range files {
		if failures[i] != nil { // as with chattr +C on Btrfs, or on an XFS without reflinks
			f.clone.Close()
			f.clone, c.clones[f.Stamp.Inode] = nil, nil
		}
		if f.clone == nil {
			others = append(others, f)
			continue
		}
		c.reflinks = true
		cloned = append(cloned, f)
	}
	return cloned, others, context.Cause(ctx)
}

func (c *capture) closeClones() {
	for _, f := range c.clones {
		if f != nil {
			f.Close()
		}
	}
}
