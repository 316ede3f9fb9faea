// Package tasklog writes and reads the output of one task: a directory of bounded files in the CRI line form
//
//	2026-01-02T15:04:05.000000000Z stdout F text
//
// where P instead of F means that the line goes on in the next record of the same stream. The newest records are in
// current.log; full files move to 1.log, 2.log and so on.
//
// The tags U and C mark previews of an unfinished line: U has its beginning, and C what has come since. The next F or P
// record of the stream repeats their text, so a reader may skip them.
package tasklog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"warren.io/warren/runtime/internal/stall"
)

const (
	current   = "current.log"
	stamp     = "2006-01-02T15:04:05.000000000Z07:00" // fixed width, always UTC
	maxRecord = 16 << 10                              // longer lines are split
	maxBatch  = 64 << 10                              // of formatted records in one write

	dropNotice = "%s %s F warren: %d lines of output were dropped: %v\n"
)

// The default limits.
const (
	DefaultMax  = 10 << 20
	DefaultKeep = 3
)

// Log writes a log. Its methods never block on a full disk and never fail: they count what they have to drop, and write the number when there is
// space again. The output of a process is worth less than the process.
type Log struct {
	dir  string
	max  int64
	keep int

	discards bool
	limit    *limiter // nil for none

	writes sync.WaitGroup // may outlast their Copy on a stalled disk

	mu   sync.Mutex
	file *os.File // nil until the first record, and after a failure to open
	size int64    // of the complete records in file
	lost int      // records dropped since the last successful write
	why  error    // why the last one was dropped
	now  func() time.Time
	// write is (*os.File).Write. Tests replace it to simulate a full disk.
	write func(*os.File, []byte) (int, error)
	// written counts the bytes of all complete writes.
	written int64
}

// New returns the log in dir with keep files of at most max bytes each. It changes nothing before the first record.
func New(dir string, max int64, keep int) *Log {
	if max <= 0 {
		max = DefaultMax
	}
	if keep <= 0 {
		keep = DefaultKeep
	}
	return &Log{dir: dir, max: max, keep: keep, now: time.Now, write: (*os.File).Write}
}

// Discard makes the log take no output, and say so instead. Call it before Copy.
func (l *Log) Discard() {
	l.discards = true
	notice := l.now().UTC().Format(stamp) + " stderr F warren: the output is discarded, since logging is disabled\n"
	l.writes.Go(func() { l.admit("stderr", []byte(notice), 1) })
}

// Copy writes what it reads from r as records of stream until r ends. Several Copies may share a Log.
func (l *Log) Copy(stream string, r io.Reader) {
	if l.discards {
		_, _ = io.Copy(io.Discard, r)
		return
	}
	c := copier{log: l, stream: stream, in: make([]byte, 2*maxRecord)}
	for {
		n, err := r.Read(c.in[c.held:])
		if n > 0 {
			c.take(n)
		}
		if err != nil {
			c.end()
			return
		}
	}
}

// copier cuts a stream into records. in[:held] has been read but not written.
type copier struct {
	log    *Log
	stream string

	cutting   sync.Mutex // guards this group and written against the timer
	in        []byte
	held      int
	previewed int         // how much of in the previews have
	timer     *time.Timer // nil unless a preview is due
	out       []byte
	lines     int
	at        string

	written chan struct{} // closed when the last batch and its backlog are written; nil before the first

	mu      sync.Mutex
	pending bool   // the write of a batch has not returned
	backlog []byte // records that have come meanwhile, up to maxBatch
	dropped int    // records that have come after those
}

// take adds n bytes that have been read. It writes all complete lines, and pieces of a line that is too long.
func (c *copier) take(n int) {
	c.cutting.Lock()
	defer c.cutting.Unlock()
	c.held += n
	c.at = c.log.now().UTC().Format(stamp)
	rest := c.in[:c.held]
	for {
		i := bytes.IndexByte(rest, '\n')
		if i < 0 {
			break
		}
		c.line(rest[:i])
		rest = rest[i+1:]
	}
	for len(rest) >= maxRecord {
		rest = c.piece(rest)
	}
	if len(rest) < c.held {
		c.resetPreview()
	}
	c.held = copy(c.in, rest)
	c.flush()
	c.schedulePreview()
}

// end writes an incomplete last line as if it were complete: nothing follows it.
func (c *copier) end() {
	c.cutting.Lock()
	defer c.cutting.Unlock()
	c.resetPreview()
	if c.held > 0 {
		c.at = c.log.now().UTC().Format(stamp)
		c.line(c.in[:c.held])
		c.held = 0
	}
	c.flush()
}

func (c *copier) line(text []byte) {
	for len(text) > maxRecord {
		text = c.piece(text)
	}
	c.record('F', text)
}

// piece writes the beginning of a long line, and returns the rest. It splits no character, since a record may be
// shipped on its own.
func (c *copier) piece(text []byte) []byte {
	end := wholeRunes(text[:maxRecord])
	c.record('P', text[:end])
	return text[end:]
}

// wholeRunes returns the length of text without an incomplete character at its end.
func wholeRunes(text []byte) int {
	end := len(text)
	for i := len(text) - 1; i >= 0 && i > len(text)-utf8.UTFMax; i-- {
		if !utf8.FullRune(text[i:]) {
			end = i
		}
	}
	return end
}

func (c *copier) record(tag byte, text []byte) {
	c.out = append(c.out, c.at...)
	c.out = append(c.out, ' ')
	c.out = append(c.out, c.stream...)
	c.out = append(c.out, ' ', tag, ' ')
	c.out = append(c.out, text...)
	c.out = append(c.out, '\n')
	c.lines++
	if len(c.out) >= maxBatch {
		c.flush()
	}
}

// writeTimeout is how long a stalled disk may hold up a process that fills its pipe.
const writeTimeout = 10 * time.Second

// flush writes the records, or postpones them while an earlier write hangs.
func (c *copier) flush() {
	if c.lines == 0 {
		return
	}
	batch, lines := c.out, c.lines
	c.out, c.lines = c.out[:0], 0
	if c.postpone(batch) {
		return
	}
	previous, written := c.written, make(chan struct{})
	c.written = written
	c.log.writes.Go(func() {
		defer close(written)
		if previous != nil {
			<-previous
		}
		c.log.admit(c.stream, batch, lines)
		c.writeBacklog()
	})
	select {
	case <-written:
	case <-time.After(writeTimeout):
		c.out = nil // the write still uses it
	}
}

// postpone adds what fits of a batch to the backlog if a write is pending. Otherwise the caller has to begin one.
func (c *copier) postpone(batch []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.pending {
		c.pending = true
		return false
	}
	if c.dropped == 0 { // there is only one gap
		kept := fitting(batch, int64(maxBatch-len(c.backlog)), false)
		c.backlog = append(c.backlog, kept...)
		batch = batch[len(kept):]
	}
	c.dropped += bytes.Count(batch, []byte{'\n'})
	return true
}

// writeBacklog ends a pending write. From then on, flush waits for the disk again.
func (c *copier) writeBacklog() {
	c.mu.Lock()
	backlog, dropped := c.backlog, c.dropped
	c.pending, c.backlog, c.dropped = false, nil, 0
	c.mu.Unlock()
	if len(backlog) > 0 {
		c.log.admit(c.stream, backlog, bytes.Count(backlog, []byte{'\n'}))
	}
	if dropped > 0 {
		c.log.mu.Lock()
		defer c.log.mu.Unlock()
		c.log.drop(dropped, stall.ErrStalled)
	}
}

// append writes complete records, over several files if one has too little space. The caller holds the lock.
func (l *Log) append(batch []byte, lines int) {
	for len(batch) > 0 {
		if err := l.room(); err != nil {
			l.drop(lines, err)
			return
		}
		part := fitting(batch, l.max-l.size, l.size == 0)
		if len(part) == 0 {
			if err := l.rotate(); err != nil {
				l.drop(lines, err)
				return
			}
			continue
		}
		if err := l.put(part); err != nil {
			l.drop(lines, err)
			return
		}
		batch = batch[len(part):]
		if len(batch) > 0 {
			lines -= bytes.Count(part, []byte{'\n'})
		}
	}
}

// room makes sure that there is a file, and first reports lost records.
func (l *Log) room() error {
	if l.file == nil {
		if err := l.open(); err != nil {
			return err
		}
	}
	if l.lost == 0 {
		return nil
	}
	notice := fmt.Sprintf(dropNotice, l.now().UTC().Format(stamp), "stderr", l.lost, l.why)
	if err := l.put([]byte(notice)); err != nil {
		return err
	}
	l.lost = 0
	return nil
}

func (l *Log) drop(lines int, err error) {
	l.lost += lines
	l.why = err
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		l.why = at.Err // readers need not know where the log is
	}
}

// fitting returns as many complete records as fit into room. A new file takes at least one, however long.
func fitting(batch []byte, room int64, fresh bool) []byte {
	if int64(len(batch)) <= room {
		return batch
	}
	end := bytes.LastIndexByte(batch[:max(room, 0)], '\n') + 1
	if end == 0 && fresh {
		end = bytes.IndexByte(batch, '\n') + 1
	}
	return batch[:end]
}

// put writes complete records in one call. If a full disk takes only part of them, that is removed again.
func (l *Log) put(records []byte) error {
	n, err := l.write(l.file, records)
	if err == nil {
		l.size += int64(n)
		l.written += int64(n)
		return nil
	}
	if cut := l.file.Truncate(l.size); cut != nil {
		l.close() // the next open repairs the end
	}
	return err
}

// open appends to the newest file. A writer that was killed may have left its last record incomplete.
func (l *Log) open() error {
	if err := os.MkdirAll(l.dir, 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(l.dir, current), os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	size, err := repair(f)
	if err != nil {
		_ = f.Close()
		return err
	}
	l.file, l.size = f, size
	return nil
}

// repair removes an incomplete record from the end of f, and returns the remaining size.
func repair(f *os.File) (int64, error) {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return 0, err
	}
	size := info.Size()
	tail := make([]byte, min(size, 2*maxRecord))
	if _, err := f.ReadAt(tail, size-int64(len(tail))); err != nil {
		return 0, err
	}
	whole := size - int64(len(tail)) + int64(bytes.LastIndexByte(tail, '\n')+1)
	if whole == size {
		return size, nil
	}
	return whole, f.Truncate(whole)
}

// rotate renames each file to the next number and overwrites the oldest one. A reader that has a file open keeps it.
func (l *Log) rotate() error {
	if l.keep == 1 {
		if err := os.Remove(filepath.Join(l.dir, current)); err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	for i := l.keep - 1; i >= 1; i-- {
		err := os.Rename(l.name(i-1), l.name(i))
		if err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	l.close()
	return l.open()
}

func (l *Log) name(i int) string { return filepath.Join(l.dir, fileName(i)) }

// fileName returns the name of the i-th newest file.
func fileName(i int) string {
	if i == 0 {
		return current
	}
	return strconv.Itoa(i) + ".log"
}

func (l *Log) close() {
	if l.file != nil {
		_ = l.file.Close()
	}
	l.file, l.size = nil, 0
}

// Close closes the log. It reports lost records now if there is space.
func (l *Log) Close() {
	l.writes.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.limit != nil {
		l.writeHeld()
		l.limit.meter.Close()
	}
	if l.lost > 0 {
		_ = l.room()
	}
	l.close()
}
