package dns

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"sync"
	"sync/atomic"

	"github.com/go-logr/logr"
)

// zoneReader reads the file that ZoneFile writes.
type zoneReader struct {
	path  string
	log   logr.Logger
	mu    sync.Mutex // one reader at a time
	state atomic.Pointer[readerState]
}

// readerState is what was read so far.
type readerState struct {
	*table             // nil before the first successful read
	file   *os.File    // stays open, so that its inode is not reused; nil if the file was missing or invalid
	info   fs.FileInfo // when it was last read
	offset int64       // up to which it was read
}

// current returns the present table. If the file is missing or cannot be read, the known names stay.
func (b *zoneReader) current() *table {
	info, err := os.Stat(b.path)
	if p := b.state.Load(); p != nil && (err != nil || sameFile(p.info, info)) {
		return p.table
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.state.Load()
	if old == nil {
		old = &readerState{}
	}
	next, err := old.refresh(b.path)
	if err != nil {
		next = &readerState{table: old.table, info: next.info}
		if !errors.Is(err, fs.ErrNotExist) {
			b.log.Error(err, "cannot read the names of services; keeping the old ones")
		}
	}
	if old.file != nil && old.file != next.file {
		old.file.Close()
	}
	b.state.Store(next)
	return next.table
}

// refresh reads what was appended, or a new file from the beginning.
func (p *readerState) refresh(path string) (next *readerState, err error) {
	next = &readerState{}
	if next.info, err = os.Stat(path); err != nil {
		return next, err
	}
	if p.file != nil && os.SameFile(p.info, next.info) {
		next.table, next.file, next.offset = p.table, p.file, p.offset
	} else if next.file, err = os.Open(path); err != nil {
		return next, err
	}
	if next.info, err = next.file.Stat(); err != nil {
		return next, err
	}
	return next, next.readRecords()
}

// readRecords reads the new records. An incomplete last one is read when it is complete.
func (p *readerState) readRecords() error {
	from := p.offset
	for values := json.NewDecoder(io.NewSectionReader(p.file, from, math.MaxInt64-from)); ; p.offset = from + values.InputOffset() {
		var c zoneRecord
		switch err := values.Decode(&c); {
		case p.table != nil && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)):
			return nil
		case err != nil:
			return fmt.Errorf("read %s: %w", p.file.Name(), err)
		case p.table == nil:
			p.table = newTable(c.Services, c.Networks)
		default:
			p.table.update(c.Services, c.Gone)
		}
	}
}

// sameFile reports whether two results of stat are of the same file with the same content.
func sameFile(a, b fs.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}
