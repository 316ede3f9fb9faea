package blocks

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/volume/reflink"
	"warren.io/warren/runtime/mirror"
)

const (
	// perFile is roughly what it takes to open and read a small file that is in the page cache.
	perFile = 50 * time.Microsecond
	// manyFiles is the number of files for which one sync of the file system is faster than one for each.
	manyFiles = 256
)

// capture is a running Capture.
type capture struct {
	Tree
	Options
	fsType int64
	index  *Index // what the sink has, or will have from the spool
	lastID uint64
	at     time.Time

	cloner   reflink.Cloner
	clones   map[uint64]*os.File // by inode; nil for a file that cannot be cloned
	reflinks bool                // a file was cloned
	perByte  float64             // nanoseconds that the last pass took to read and compare a byte

	stats    Stats
	tickedAt time.Time
}

// Capture returns an index of the tree as a power cut would have left it at one moment.
// It hands the blocks in which that differs from the base to the sink.
func (t Tree) Capture(ctx context.Context, o Options) (Result, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(t.Dir, &fs); err != nil {
		return Result{}, fmt.Errorf("inspect %s: %w", t.Dir, err)
	}
	t.Scratch = cmp.Or(t.Scratch, filepath.Dir(t.Dir))
	t.Pauses = cmp.Or(t.Pauses, &Pauses{})
	if t.Reserve == nil {
		t.Reserve = func(int64) error { return nil }
	}
	o.Base = cmp.Or(o.Base, &Index{})
	o.MaxPause = cmp.Or(o.MaxPause, DefaultMaxPause)
	o.limit = min(cmp.Or(o.limit, math.MaxInt64), memoryLimit()/(1+o.Overhead))
	c := &capture{Tree: t, Options: o, fsType: fs.Type, index: o.Base, clones: map[uint64]*os.File{}}
	defer c.closeClones()
	for _, e := range slices.Concat(o.Base.Entries, o.partial) {
		c.lastID = max(c.lastID, e.id)
	}
	run := c.converge
	if t.Freeze == nil || o.live {
		run = c.once
	}
	if err := run(ctx); err != nil {
		return Result{Stats: c.stats}, err
	}
	changed := !slices.EqualFunc(o.Base.Entries, c.index.Entries, (*Entry).sameContent)
	return Result{Index: c.index, Changed: changed, At: c.at, Stats: c.stats}, nil
}

// once makes the only pass of a capture that freezes nothing.
func (c *capture) once(ctx context.Context) error {
	l, err := c.list(ctx)
	if err != nil {
		return err
	}
	if c.live {
		return c.pass(ctx, l, l.changed, readLive)
	}
	if l.recent { // a short wait saves the next capture from reading these files again
		<-time.After(clockTick)
		if l, err = c.list(ctx); err != nil {
			return err
		}
	}
	return c.pass(ctx, l, l.changed, readStill)
}

// converge makes passes while the writers run until little is left to do, and the last one while they are frozen.
func (c *capture) converge(ctx context.Context) error {
	freezer := &Freezer{Limit: c.MaxPause, Pauses: c.Pauses}
	var sent int64 // by the last pass
	for n := 0; ; n++ {
		l, err := c.list(ctx)
		if err != nil {
			return err
		}
		if l.same { // each entry has been as it is since before this walk, so all were at one moment
			c.accept(l)
			return nil
		}
		files, err := c.cloneBusy(ctx, l, n > 0)
		if err != nil {
			return err
		}
		busy := allocated(files)
		pause := l.took + time.Duration(len(files))*perFile + time.Duration(float64(busy)*c.perByte)
		if !freezer.NeedsPass(Forecast{Pause: pause, Fits: pause < c.MaxPause*4/5, Work: busy, Sent: sent}) {
			return c.finish(ctx, l, freezer)
		}
		before := c.stats.Sent
		if err := c.pass(ctx, l, files, readLive); err != nil {
			return err
		}
		sent = c.stats.Sent - before
	}
}

func allocated(files []*changedFile) (bytes int64) {
	for _, f := range files {
		bytes += f.allocated
	}
	return bytes
}

// pass reads files straight into the sink.
func (c *capture) pass(ctx context.Context, l *listing, files []*changedFile, mode readMode) error {
	if c.dropped != nil {
		for _, id := range l.dropped {
			if err := c.dropped(id); err != nil {
				return err
			}
		}
	}
	if len(files) > manyFiles {
		if err := mirror.Sync(c.Dir); err != nil {
			return err
		}
	}
	c.accept(l)
	return c.read(ctx, files, mode, c.send)
}

// accept makes a listing the index. Its changed files have yet to be read.
func (c *capture) accept(l *listing) {
	if !l.same {
		c.index = &Index{l.entries}
	}
	c.partial = nil
	c.at = l.began
	c.stats.Files = len(l.entries)
	c.stats.Bytes = l.bytes
}

// finish freezes the writers for the last pass, if that is likely to end in time.
func (c *capture) finish(ctx context.Context, latest *listing, freezer *Freezer) error {
	if err := freezer.Check(allocated(latest.changed), c.reflinks); err != nil {
		return err
	}
	if err := c.catchUpClones(ctx, latest); err != nil {
		return err
	}
	held := &spool{dir: c.Scratch, reserve: c.Reserve}
	defer held.close()
	var cloned []*changedFile
	pause, err := freezer.Freeze(ctx, c.Freeze, func(ctx context.Context) error {
		for _, f := range cloned { // of an earlier call
			f.skip()
		}
		l, err := c.list(ctx)
		if err != nil {
			return err
		}
		var others []*changedFile
		if cloned, others, err = c.clone(ctx, l.changed, func(*changedFile) bool { return true }); err != nil {
			return err
		}
		c.accept(l)
		return c.read(ctx, others, readFrozen, held.add)
	})
	c.stats.Pause = pause
	if err != nil {
		return err
	}
	if err := held.drain(ctx, c.send); err != nil {
		return err
	}
	return c.read(ctx, cloned, readStill, c.send)
}

func (c *capture) send(b Block) error {
	c.stats.Sent += int64(len(b.Data))
	return c.Sink(b)
}

// tick does what is due ten times a second.
func (c *capture) tick() error {
	if time.Since(c.tickedAt) < 100*time.Millisecond {
		return nil
	}
	c.tickedAt = time.Now()
	if c.Progress != nil {
		c.Progress(c.stats)
	}
	if c.reflinks { // clones keep the blocks that tasks overwrite
		return c.Reserve(0)
	}
	return nil
}
