package blocks

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"hash/maphash"
	"io"
	"math/bits"
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// errUnstable means that the tree changed while it should have had no writers.
var errUnstable = errors.New("a process that is not one of the volume's tasks is changing its files")

// readMode says who else is at work on the files that are read.
type readMode int

const (
	readLive   readMode = iota // writers are running
	readFrozen                 // writers are waiting
	readStill                  // there are none
)

const maxWorkers = 4

var buffers = sync.Pool{New: func() any { return new([groupSize]byte) }}

// job is the work on one group of a file. A job without blocks closes the file.
type job struct {
	file     *changedFile
	from     *os.File
	present  uint64 // a bit for each block that is not a hole
	old      group
	uncached bool // see readUncached
	pacer    *pacer
	done     chan struct{}

	buffer *[groupSize]byte
	result group
	read   int
	took   time.Duration
	err    error
}

// length returns the number of bytes from the start of the group to the end of its last block.
func (j *job) length() int {
	return int(min(int64(bits.Len64(j.present))*Size, j.file.Size-j.old.number*groupSize))
}

func (j *job) block(i int) []byte { return j.buffer[i*Size : min((i+1)*Size, j.length())] }

// fill reads the blocks into the buffer.
func (j *job) fill() error {
	readAt := (*os.File).ReadAt
	if j.uncached {
		readAt = readUncached
	}
	for first, end := range runs(j.present) {
		data := j.buffer[first*Size : min(end*Size, j.length())]
		n, err := readAt(j.from, data, j.old.number*groupSize+int64(first)*Size)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		clear(data[n:]) // the file has shrunk, which the next pass will notice
		j.read += len(data)
	}
	return nil
}

// read fills in the blocks of files, hashing in parallel, and hands those that have changed to sink in order.
func (c *capture) read(ctx context.Context, files []*changedFile, mode readMode, sink Sink) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	workers := min(runtime.GOMAXPROCS(0), maxWorkers)
	work, ordered := make(chan *job, 2*workers), make(chan *job, 2*workers)
	for range workers {
		go func() {
			h := hasher{hmac.New(sha256.New, c.Key[:])}
			for j := range work {
				h.run(j)
			}
		}()
	}
	go func() {
		defer close(ordered)
		defer close(work)
		err := c.plan(ctx, files, mode, func(j *job) {
			ordered <- j
			if j.present != 0 {
				work <- j
			}
		})
		if err != nil {
			cancel(err)
		}
	}()
	var busy time.Duration
	var memory, read int64
	var editor Editor
	var edited *changedFile
	for j := range ordered {
		if j.file != edited {
			edited = j.file
			editor.begin(edited.base.Blocks, edited.dirty.in)
		}
		if j.present == 0 {
			if err := j.file.finish(ctx, &editor); err != nil {
				cancel(err)
			}
			j.file.closeExtract()
			j.from.Close()
			continue
		}
		<-j.done
		if j.file.extract == nil { // no extract is read in a pause
			busy, read = busy+j.took, read+int64(j.read)
		}
		memory += groupMemory + int64(bits.OnesCount64(j.present))*c.Overhead.PerBlock
		if memory > c.limit { // the listing underestimates files with many small holes
			cancel(tooLarge(c.limit, c.Overhead))
		}
		if ctx.Err() == nil {
			if err := c.collect(j, &editor, sink); err != nil {
				cancel(err)
			}
		}
		buffers.Put(j.buffer)
	}
	if read >= groupSize {
		c.perByte = float64(busy) / float64(workers) / float64(read)
	}
	return context.Cause(ctx)
}

// finish gives a file the blocks that were read.
func (f *changedFile) finish(ctx context.Context, editor *Editor) (err error) {
	if ctx.Err() == nil {
		f.Blocks, err = editor.Finish()
	}
	return err
}

// plan opens the files and divides them into jobs.
func (c *capture) plan(ctx context.Context, files []*changedFile, mode readMode, emit func(*job)) error {
	top, err := openRoot(c.Dir)
	if err != nil {
		return err
	}
	defer top.close()
	for _, f := range files {
		if err := ctx.Err(); err != nil {
			return err
		}
		from, err := c.open(top, f, mode)
		switch {
		case isGone(err) && mode == readLive:
			f.skip()
		case isGone(err):
			return fmt.Errorf("read /%s: %w", f.Path, errUnstable)
		case err != nil:
			return fmt.Errorf("read /%s: %w", f.Path, err)
		default:
			err := planFile(ctx, f, from, c.pacerFor(f, mode), emit)
			emit(&job{file: f, from: from})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// open opens a file for reading, and makes sure that its stamp holds.
// A dirty page of a mapping can be written again without a change of times, until the kernel has written it back.
func (c *capture) open(top *root, f *changedFile, mode readMode) (*os.File, error) {
	if f.extract != nil {
		return f.extract, nil
	}
	from, err := top.open(f.Path, unix.O_RDONLY, f.Stamp.Inode)
	if err != nil {
		return nil, err
	}
	if mode == readFrozen { // there is no time to wait for the disk
		f.Stamp.Version = 0
	}
	if f.Stamp.Version == 0 {
		return from, nil
	}
	mirror.AwaitWrites(int(from.Fd()))
	if c.writeBack(int(from.Fd())) != nil {
		f.Stamp.Version = 0
	}
	return from, nil
}

// writeBack cleans the dirty pages of a file, without a commit of the journal where that is known to work.
func (c *capture) writeBack(fd int) error {
	if c.fsType == unix.EXT4_SUPER_MAGIC || c.fsType == unix.XFS_SUPER_MAGIC {
		return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	}
	return unix.Fdatasync(fd)
}

// isReadOnce reports whether a file is worth keeping out of the page cache. Without reflinks, one that changes has to
// be there, since it is read again in the pause and in each round.
func (f *changedFile) isReadOnce() bool {
	isAtRest := f.Stamp.Version != 0 && !f.isOverwritten()
	return f.extract != nil || isAtRest && f.allocated >= minClone
}

// pacerFor returns nil unless the reads of a file yield to tasks. Those of known changes have to keep up with the
// writers, and those that the pause repeats have to predict it.
func (c *capture) pacerFor(f *changedFile, mode readMode) *pacer {
	predictsPause := !c.live && f.extract == nil && f.isOverwritten()
	if mode == readFrozen || f.dirty.from > 0 || predictsPause {
		return nil
	}
	return c.pacer
}

func planFile(ctx context.Context, f *changedFile, from *os.File, pacer *pacer, emit func(*job)) error {
	uncached := f.isReadOnce()
	if uncached || pacer != nil {
		disableReadahead(from)
	}
	var j *job
	var base groupReader
	for n := int64(0); n < blockCount(f.Size) && ctx.Err() == nil; {
		start, end := mirror.NextData(int(from.Fd()), n*Size, f.Size)
		if start == f.Size {
			break
		}
		for n = start / Size; n < blockCount(max(end, start+1)) && ctx.Err() == nil; n++ {
			if f.dirty.in(n/groupBlocks)&(1<<(n%groupBlocks)) == 0 {
				continue
			}
			if j != nil && j.old.number != n/groupBlocks {
				emit(j)
				j = nil
			}
			if j == nil {
				old, err := base.read(f.base.Blocks, n/groupBlocks)
				if err != nil {
					return err
				}
				j = &job{file: f, from: from, old: old, uncached: uncached, pacer: pacer, done: make(chan struct{})}
			}
			j.present |= 1 << (n % groupBlocks)
		}
	}
	if j != nil {
		emit(j)
	}
	return nil
}

func blockCount(size int64) int64 { return int64((uint64(size) + Size - 1) / Size) }

// collect adds the result of a job to its file.
func (c *capture) collect(j *job, editor *Editor, sink Sink) error {
	if j.err != nil {
		return j.err
	}
	f := j.file
	c.stats.Read += int64(j.read)
	for i, h := range &j.result.hashes {
		if h == (Hash{}) {
			continue
		}
		number := j.old.number*groupBlocks + int64(i)
		editor.set(number, h, j.result.checks[i])
		if h == j.old.hashes[i] {
			continue
		}
		f.sent += Size
		if err := sink(Block{Number: number, Hash: h, Data: j.block(i), file: f.id, inode: f.Stamp.Inode}); err != nil {
			return err
		}
	}
	return errors.Join(editor.err, c.tick())
}

// hasher hashes blocks. Most blocks of a busy file are unchanged, and SHA-256 is slow on small processors.
// So it keeps a block's hash if a fast checksum, whose seed never leaves the process, is the same as before.
type hasher struct{ mac hash.Hash }

var checkSeed = maphash.MakeSeed()

func (h hasher) run(j *job) {
	defer close(j.done)
	var began time.Time // after the rest, which a frozen pass does not take
	j.buffer = buffers.Get().(*[groupSize]byte)
	j.err = j.pacer.do(func() error {
		began = time.Now()
		return j.fill()
	})
	if j.err != nil {
		return
	}
	g := &j.result
	for i := range bits.Len64(j.present) {
		if j.present&(1<<i) == 0 {
			continue
		}
		g.checks[i] = max(1, maphash.Bytes(checkSeed, j.block(i)))
		if g.checks[i] == j.old.checks[i] {
			g.hashes[i] = j.old.hashes[i]
			continue
		}
		h.mac.Reset()
		h.mac.Write(j.block(i))
		h.mac.Sum(g.hashes[i][:0])
	}
	j.took = time.Since(began)
}
