package blocks

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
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
	fsType, fsBlock int64
	index           *Index // what the sink has, or will have from the spool
	pacer           *pacer // nil if the writers have stopped
	lastID          uint64
	at              time.Time

	next   nextPass
	held   *spool         // the blocks of the last pass
	frozen []*changedFile // whose extracts that has begun

	isRepeated bool   // another capture is likely to follow soon
	mayWatch   bool   // see idleFiles
	mayShare   bool   // the file system may have reflinks
	reader     uint64 // see version
	extracted  []*changedFile
	// By inode:
	baselines    map[uint64]*baseline // that are not the tracker's; nil for a file that cannot be cloned
	baseVersions map[uint64]uint64    // that the sink still has if the capture fails
	unscrubbed   map[uint64]blockSet

	heat     heat
	reflinks bool    // a file was cloned
	perByte  float64 // nanoseconds that the last pass took to read and compare a byte

	stats    Stats
	tickedAt time.Time
}

// nextPass is what a walk has found while the writers run.
type nextPass struct {
	*listing
	files    []*changedFile // to be read now
	deferred []*changedFile // to be read after the freeze
}

// Capture returns an index of the tree as a power cut would have left it at one moment.
// It hands the blocks in which that differs from the base to the sink.
func (t Tree) Capture(ctx context.Context, o Options) (Result, error) {
	results, err := Group{Trees: []Tree{t}, Freeze: t.Freeze, Pauses: t.Pauses}.Capture(ctx, []Options{o})
	if own, ok := errors.AsType[*TreeError](err); ok {
		err = own.Err
	}
	return results[0], err
}

// begin returns a capture whose clones the caller has to close.
func (t Tree) begin(o Options) (*capture, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(t.Dir, &fs); err != nil {
		return nil, fmt.Errorf("inspect %s: %w", t.Dir, err)
	}
	t.Scratch = cmp.Or(t.Scratch, filepath.Dir(t.Dir))
	if t.Reserve == nil {
		t.Reserve = func(int64) error { return nil }
	}
	o.Base = cmp.Or(o.Base, &Index{})
	o.MaxPause = cmp.Or(o.MaxPause, DefaultMaxPause)
	o.limit = min(cmp.Or(o.limit, math.MaxInt64), MemoryLimit())
	if t.Tracker == nil {
		t.Tracker = NewTracker("", func() bool { return false })
	}
	c := newCapture(t, o, &fs)
	for _, e := range slices.Concat(o.Base.Entries, o.partial) {
		c.lastID = max(c.lastID, e.id)
	}
	return c, nil
}

// result describes a capture that has succeeded.
func (c *capture) result() Result {
	changed := !slices.EqualFunc(c.Base.Entries, c.index.Entries, (*Entry).sameContent)
	if changed {
		c.stats.Vanished = c.vanished()
	}
	return Result{Index: c.index, Changed: changed, At: c.at, Stats: c.stats}
}

func newCapture(t Tree, o Options, fs *unix.Statfs_t) *capture {
	listsExtents := fs.Type == unix.XFS_SUPER_MAGIC || fs.Type == unix.BTRFS_SUPER_MAGIC
	reader := o.Key.Sum(nil)
	isRepeated := t.Tracker.dir != "" && (t.Tracker.beginCapture() || o.frequent)
	reportsAll := (listsExtents || fs.Type == unix.EXT4_SUPER_MAGIC) && !slices.ContainsFunc(o.Base.Entries, isOverlayWorkDir)
	canOverwrite := int64(fs.Bavail)*fs.Bsize >= 1<<20 // a shared block, which takes space and quota
	return &capture{
		Tree: t, Options: o, fsType: fs.Type, fsBlock: fs.Bsize, index: o.Base,
		held:       &spool{dir: t.Scratch, reserve: t.Reserve},
		pacer:      newPacer((t.Freeze != nil || o.live) && !o.Urgent),
		isRepeated: isRepeated, mayWatch: isRepeated && t.Freeze != nil && reportsAll,
		mayShare: listsExtents && fs.Bsize <= Size && canOverwrite, reader: binary.LittleEndian.Uint64(reader[:]),
		baselines: map[uint64]*baseline{}, baseVersions: map[uint64]uint64{}, unscrubbed: map[uint64]blockSet{},
		heat: heat{isHot: map[uint64]bool{}, sent: map[uint64]int64{}},
	}
}

// once makes the only pass of a capture that freezes nothing.
func (c *capture) once(ctx context.Context) error {
	l, err := c.list(ctx, readStill)
	if err != nil {
		return err
	}
	if c.live {
		return c.pass(ctx, l, l.changed, readLive)
	}
	if l.recent { // a short wait saves the next capture from reading these files again
		<-time.After(clockTick)
		if l, err = c.list(ctx, readStill); err != nil {
			return err
		}
	}
	return c.pass(ctx, l, l.changed, readStill)
}

// look walks the tree while its writers run, and sorts out what the next pass has to read.
func (c *capture) look(ctx context.Context, isAgain bool) (err error) {
	c.next = nextPass{}
	if c.next.listing, err = c.list(ctx, readLive); err != nil || c.next.same {
		return err
	}
	c.next.deferred, c.next.files, err = c.deferBusy(ctx, c.next.listing, isAgain)
	return err
}

// pauseFor predicts how long the next pass would take as the last one.
func (c *capture) pauseFor(next nextPass) time.Duration {
	return next.took + time.Duration(len(next.files))*perFile + time.Duration(float64(allocated(next.files))*c.perByte)
}

// livePass reads what look has found.
func (c *capture) livePass(ctx context.Context) error {
	if c.next.same {
		return nil
	}
	return c.pass(ctx, c.next.listing, c.next.files, readLive)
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
	if err := c.extractTracked(ctx, l, files); err != nil {
		return err
	}
	c.accept(l)
	if err := c.read(ctx, files, mode, c.send); err != nil {
		return err
	}
	c.noteHeat(files)
	return c.dropChurning(ctx, files)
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

// lastPass runs while the writers are frozen. It may be repeated.
func (c *capture) lastPass(ctx context.Context) (err error) {
	for _, f := range c.frozen { // of an earlier call
		f.skip()
	}
	c.frozen, err = c.frozenPass(ctx, c.held)
	return err
}

// deliver hands what the last pass has found to the sink.
func (c *capture) deliver(ctx context.Context) error {
	if err := c.held.drain(ctx, c.send); err != nil {
		return err
	}
	if err := c.read(ctx, c.frozen, readStill, c.send); err != nil {
		return err
	}
	c.noteHeat(c.frozen)
	return c.dropChurning(ctx, c.frozen)
}

// frozenPass begins extracts of the changed files, and returns those. It reads the others into a spool.
func (c *capture) frozenPass(ctx context.Context, held *spool) ([]*changedFile, error) {
	l, err := c.list(ctx, readFrozen)
	if err != nil {
		return nil, err
	}
	extracted, err := c.attach(ctx, l.changed, anyFile)
	if err == nil {
		extracted, err = c.beginExtracts(ctx, extracted)
	}
	if err != nil {
		return nil, err
	}
	c.accept(l)
	return extracted, c.read(ctx, slices.DeleteFunc(l.changed, (*changedFile).hasBaseline), readFrozen, held.add)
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
