package blocks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// ReceiveOptions are the options of a round.
type ReceiveOptions struct {
	// Label, if set, returns what to store with a copy of that time. A round without changes stores nothing.
	Label func(at time.Time) string
	// Relabel stores the label even so.
	Relabel bool
	// Agreement, if set, makes the round count only together with those of other replicas. Label has to identify it.
	Agreement *Agreement
	// Live asks for one pass without a freeze, as a basis for a later round. The copy is not whole after it.
	Live bool
	// Background says that no stopped task waits for the round, which then yields the disk to tasks. Live implies it.
	Background bool
	// Progress, if set, is called from time to time. Bytes is what the copy has so far.
	Progress func(Stats)
}

func (o ReceiveOptions) isUrgent() bool { return !o.Live && !o.Background }

// Round is the outcome of Receive.
type Round struct {
	Changed bool
	// At is a time on this machine's clock. The copy has all that was written before it.
	At time.Time
	Stats
}

// receiver is a running round.
type receiver struct {
	Replica
	ReceiveOptions
	in    *frameReader
	out   *frameWriter
	notes notes
	stage stage
	round Round

	base     *Index            // nil until it is needed
	existing map[uint64]*Entry // the files of base; nil until something has changed
	newFiles map[uint64]uint64 // see stage.newFiles
	direct   blockWriter

	journalFile *os.File
	journal     *frameWriter
	journaled   int
	behind      writeBehind
	room        int // blocks until the next look at the free space
	full        bool

	journaledBytes map[uint64]int64 // by file
}

// Receive makes one round with the Sender at the other end of conn, and reads nothing that follows it.
// The copy is on disk when it returns. To end a round early, cancel ctx and close conn.
func (r Replica) Receive(ctx context.Context, conn io.ReadWriter, o ReceiveOptions) (Round, error) {
	r.Memory = cmp.Or(r.Memory, &Memory{})
	began, free := time.Now(), freeSpace(r.Notes)
	if r.Room != nil {
		free += r.Room()
	}
	if r.Memory.full.wouldRecur(free) {
		return Round{}, r.Memory.full.err
	}
	if err := greet(conn); err != nil {
		return Round{}, err
	}
	n, err := r.prepare(ctx, o.isUrgent())
	r.Memory.left = notes{}
	if err != nil {
		return Round{}, err
	}
	c := &receiver{Replica: r, ReceiveOptions: o, notes: n, stage: r.stage(n), newFiles: map[uint64]uint64{}}
	c.in, c.out = &frameReader{in: conn}, newFrameWriter(conn)
	c.direct = blockWriter{open: c.openNew, pacer: newPacer(!o.isUrgent())}
	if r.Memory.digest == n.Index.Digest {
		c.base = r.Memory.index
	}
	if err = c.run(ctx); err == nil {
		r.Memory.left, r.Memory.digest, r.Memory.index = c.notes, c.notes.Index.Digest, c.base
		r.Memory.full = fullRound{}
		return c.round, nil
	}
	if c.full = c.full || errors.Is(err, unix.ENOSPC); c.full && !c.notes.Pending {
		r.Memory.full = r.Memory.full.next(err, free, time.Since(began))
	}
	if errors.Is(err, errIndexLost) {
		r.Memory.index = nil
	}
	c.abandon()
	return c.round, err
}

func greet(conn io.ReadWriter) error {
	if _, err := io.WriteString(conn, Greeting); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return err
	}
	if answer[0] != accepted {
		return errGreeting
	}
	return nil
}

// abandon gives back the space that a failed round does not need. What it fails to remove goes in the next round.
func (c *receiver) abandon() {
	_ = c.closeFiles()
	if c.notes.Pending || c.step() != nil {
		return
	}
	_ = c.stage.reset()
	if c.full && c.notes.Whole {
		_ = os.RemoveAll(string(c.stage))
	}
}

func (c *receiver) run(ctx context.Context) error {
	if err := c.scrub(); err != nil {
		return err
	}
	if err := c.request(ctx); err != nil {
		return err
	}
	for ctx.Err() == nil {
		kind, m, err := c.in.get()
		if err != nil {
			return err
		}
		switch kind {
		case frameMiss:
			err = c.sendBase()
		case frameBlock:
			err = c.block(m)
		case frameDrop:
			err = c.drop(m.Number())
		case frameResult:
			return c.result(ctx, m)
		case frameError:
			err = parseError(m)
		default:
			err = fmt.Errorf("%w: a frame of kind %q", errInvalid, kind)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func (c *receiver) request(ctx context.Context) error {
	partial, err := c.stage.partial(ctx, c.Dir, c.notes.Key, c.isUrgent())
	if err != nil {
		return err
	}
	for _, e := range partial.Entries {
		c.newFiles[e.id] = e.Stamp.Inode
		c.round.Bytes += e.Size
	}
	return c.sendRequest(partial)
}

func (c *receiver) sendRequest(partial *Index) error {
	c.round.At = time.Now()
	request := appendText(appendText(nil, c.notes.Key[:]), c.notes.Index.Digest[:])
	const wantsChunkDigest = 1 // without it, the last release answers with another kind of digest
	request = appendNumbers(request, bit(c.Live), uint64(MemoryLimit()), wantsChunkDigest)
	if err := c.out.put(frameRequest, request); err != nil {
		return err
	}
	return c.sendIndex(partial)
}

func (c *receiver) sendIndex(x *Index) error {
	if err := writeDelta(c.out.put, &Index{}, x); err != nil {
		return err
	}
	return c.out.Flush()
}

func (c *receiver) sendBase() error {
	if err := c.loadBase(); err != nil {
		return err
	}
	return c.sendIndex(c.base)
}

func (c *receiver) loadBase() (err error) {
	if c.base != nil {
		return nil
	}
	c.base, err = c.readIndex(c.notes.Index)
	if errors.Is(err, errDamaged) { // the tree is as whole as it was, and the next round reads it
		c.notes.Index = indexLog{}
		return errors.Join(err, c.writeNotes(c.notes))
	}
	return err
}

// beginChanges does what a round without changes is spared.
func (c *receiver) beginChanges() (err error) {
	if c.existing != nil {
		return nil
	}
	if err := errors.Join(c.loadBase(), c.stage.create(c.Dir)); err != nil {
		return err
	}
	c.existing, c.journaledBytes = c.base.files(), map[uint64]int64{}
	for _, e := range c.base.Entries {
		c.round.Bytes += e.Size
	}
	c.journalFile, err = os.OpenFile(c.stage.journal(), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	c.journal = newFrameWriter(c.journalFile)
	return err
}

func (c *receiver) closeFiles() error {
	err := c.direct.close()
	if c.journalFile != nil {
		err = errors.Join(err, c.journal.Flush(), c.journalFile.Close())
		c.journalFile = nil
	}
	return err
}

// reserve checks that there is room for n more bytes.
func (c *receiver) reserve(n int64) (err error) {
	if c.Reserve != nil {
		err = c.Reserve(n)
	}
	var disk unix.Statfs_t
	if err == nil && unix.Statfs(c.Notes, &disk) == nil && int64(disk.Bfree)*disk.Bsize < n {
		err = fmt.Errorf("write %s: %w", c.Dir, unix.ENOSPC)
	}
	c.full = err != nil
	return err
}

// reserveFreeing is like reserve, but first frees what XFS has set aside, if that is in the way. That is several times
// the size of a small file until a sync, and as much again behind the end of a file that has grown.
func (c *receiver) reserveFreeing(n int64) error {
	if c.reserve(n) == nil {
		return nil
	}
	trim(c.stage.journal())
	for id, inode := range c.newFiles {
		trim(c.stage.newFile(id, inode))
	}
	return errors.Join(c.sync(), c.reserve(n))
}

// trim frees the space behind the end of a file.
func trim(path string) {
	var st unix.Stat_t
	if unix.Stat(path, &st) == nil && st.Blocks*512 > st.Size+Size {
		_ = unix.Truncate(path, st.Size) // the shortage remains
	}
}

func (c *receiver) sync() error { return mirror.Sync(c.Notes) }

func (c *receiver) block(m *mirror.Reader) error {
	b, err := parseBlock(m)
	if err := errors.Join(err, c.beginChanges(), c.step()); err != nil {
		return err
	}
	if c.room == 0 {
		if err := c.reserveFreeing(groupSize); err != nil {
			return err
		}
		c.room = groupBlocks
		if c.Progress != nil {
			c.Progress(c.round.Stats)
		}
	}
	c.room--
	c.round.Sent += int64(len(b.Data))
	if c.existing[b.file] == nil {
		c.round.Bytes += int64(len(b.Data))
		return c.direct.write(b)
	}
	c.journaled++
	c.journaledBytes[b.file] += onDisk(int64(len(b.Data)))
	n, err := c.journal.Write(c.in.raw)
	return errors.Join(err, c.behind.wrote(c.journalFile, n))
}

func (c *receiver) openNew(b Block) (*os.File, error) {
	if _, known := c.newFiles[b.file]; !known {
		c.newFiles[b.file] = b.inode
		if !c.isUrgent() && len(c.newFiles)%manyFiles == 0 { // small files would pile up ahead of the syncs of tasks
			if err := c.direct.pacer.do(c.sync); err != nil {
				return nil, err
			}
		}
	}
	return os.OpenFile(c.stage.newFile(b.file, c.newFiles[b.file]), os.O_WRONLY|os.O_CREATE, 0o600)
}

func (c *receiver) drop(id uint64) error {
	inode, staged := c.newFiles[id]
	if !staged {
		return nil
	}
	delete(c.newFiles, id)
	return errors.Join(c.direct.close(), os.Remove(c.stage.newFile(id, inode)))
}

// result ends a round.
func (c *receiver) result(ctx context.Context, m *mirror.Reader) error {
	digest := parseHash(m)
	// The sender counts from when it had the request, so neither its clock nor the network can make a copy look newer.
	at := c.round.At.Add(min(time.Duration(m.Number()), time.Since(c.round.At)))
	round := Round{At: at, Changed: m.Number() != 0, Stats: Stats{
		Files: int(m.Number()), Bytes: int64(m.Number()), Read: int64(m.Number()), Pause: time.Duration(m.Number()),
		Sent: c.round.Sent, Damaged: c.round.Damaged,
	}}
	if err := m.Err; err != nil {
		return err
	}
	next := c.notes
	next.State = State{Whole: !c.Live}
	if next.Whole && c.Label != nil {
		next.Label = c.Label(at)
	}
	var err error
	if digest == c.notes.Index.Digest {
		err = c.confirm(ctx, next)
	} else {
		err = c.commit(ctx, next, digest)
	}
	if err == nil {
		c.round = round
	}
	return err
}

// confirm ends a round without changes. It writes only if the copy has become whole, or needs its new label.
func (c *receiver) confirm(ctx context.Context, next notes) error {
	if hasNews := next.Whole && (!c.notes.Whole || c.Relabel); !hasNews {
		next = c.notes
	}
	if err := errors.Join(c.closeFiles(), os.RemoveAll(string(c.stage))); err != nil {
		return err
	}
	if err := c.agree(ctx, next); err != nil || next == c.notes {
		return err
	}
	return c.writeNotes(next)
}

// commit reads the new index, makes the round durable and applies it.
func (c *receiver) commit(ctx context.Context, next notes, digest Hash) error {
	if err := c.beginChanges(); err != nil {
		return err
	}
	index, err := readDelta(c.in, c.base)
	if err != nil {
		return err
	}
	if index.digest() != digest {
		return fmt.Errorf("%w: the index does not match its digest", errInvalid)
	}
	if err := errors.Join(index.validate(), c.closeFiles()); err != nil {
		return err
	}
	need, err := c.stageEntries(ctx, index)
	if err != nil {
		return err
	}
	log, from := next.Index, c.base
	if log.overgrown() {
		log, from = indexLog{Number: next.Round}, &Index{}
	}
	next.Pending = true
	next.Previous = next.Index
	next.Journal = c.journaled
	if next.Index, err = c.writeIndex(log, from, index, digest); err != nil {
		return err
	}
	if err := c.sync(); err != nil {
		return err
	}
	next.Batch, err = c.reserveForJournal(index, need)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	if err := c.agree(ctx, next); err != nil {
		return err
	}
	c.notes = next // even a failed write may have committed it
	if err := c.writeNotes(next); err != nil {
		return err
	}
	if next, err = c.apply(ctx, next, c.base, index); err != nil {
		return err
	}
	c.notes, c.base = next, index
	return c.tidy(next)
}

// stageEntries gives each file that gets a new path a name in the stage. It returns the space that the names will take.
func (c *receiver) stageEntries(ctx context.Context, index *Index) (need int64, err error) {
	top, err := openRoot(c.Dir)
	if err != nil {
		return 0, err
	}
	defer top.close()
	before := c.base.cursor()
	for _, e := range index.Entries {
		if keeps(before.find(e.Path), e) {
			continue
		}
		need += e.memory()
		if e.HasData() {
			err = c.stageFile(top, e)
		} else {
			need += 4096
		}
		if err := errors.Join(err, c.rehearse(e), c.step(), ctx.Err()); err != nil {
			return 0, fmt.Errorf("write /%s: %w", e.Path, err)
		}
	}
	return need, nil
}

func (c *receiver) stageFile(top *root, e *Entry) error {
	old := c.existing[e.id]
	_, staged := c.newFiles[e.id]
	switch {
	case old != nil && c.Memory.exact == c.notes.Tree && !top.hasSizeAndTime(old): // the round would hide that
		return errDamaged
	case old != nil && old.Path != e.Path:
		dir, name, err := top.locate(old.Path)
		if err != nil {
			return err
		}
		return unix.Linkat(dir, name, unix.AT_FDCWD, c.stage.moved(e.id), 0)
	case old != nil || staged:
		return nil
	case len(e.Blocks.chunks) > 0:
		return fmt.Errorf("%w: its blocks are missing", errInvalid)
	}
	f, err := c.openNew(Block{file: e.id, inode: e.Stamp.Inode})
	if err != nil {
		return err
	}
	return f.Close()
}

// rehearse tries what this file system may refuse, like a large attribute. After the commit there is no way back.
func (c *receiver) rehearse(e *Entry) error {
	ordinary := e.Is(TypeDir) || e.Is(TypeFile) && e.Size < 1<<34
	if e.Link != "" || ordinary && len(e.Xattrs) == 0 {
		return nil
	}
	probe := c.stage.path("probe")
	if err := create(unix.AT_FDCWD, probe, e); err != nil {
		return err
	}
	var err error
	if e.Is(TypeFile) {
		err = os.Truncate(probe, e.Size)
	}
	return errors.Join(err, setAttributes(unix.AT_FDCWD, probe, e), os.Remove(probe))
}
