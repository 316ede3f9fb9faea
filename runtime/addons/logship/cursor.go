package logship

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"warren.io/warren/runtime/host/containers/tasklog"
)

// cursor is how far one log is counted and sent.
type cursor struct {
	Files []*segment `json:"files,omitempty"` // the oldest first
	// Final means that the task is gone and all its lines are counted.
	Final bool `json:"final,omitempty"`
	// Since leaves out older lines. It applies to the first count only, after which no clock matters.
	Since time.Time `json:"since,omitzero"`
	// Free is the earliest time for the next line that is sent; see logRecord.Stamp.
	Free time.Time `json:"free,omitzero"`

	source   recordSource
	unsynced bool // lines were counted that a power cut could take back
	gone     bool
}

// segment is one file of a log. Its offsets include what pruning has cut off.
type segment struct {
	// ID is a hash of the first record, with its time in nanoseconds. Names rotate, and inodes are reused.
	ID      uint64 `json:"id"`
	Cut     int64  `json:"cut,omitempty"`
	Sent    int64  `json:"sent"`
	Counted int64  `json:"counted"`
	Waiting int64  `json:"waiting,omitempty"` // the lines from Sent to Counted
	// LastHash and LastSize describe the record that ends at Counted.
	LastHash uint64 `json:"lastHash"`
	LastSize int64  `json:"lastSize"`

	gone bool
}

const (
	readBuffer = 32 << 10 // holds any intact record
	idBytes    = 256
	// maxShortened is more than pruning leaves of a log.
	maxShortened = 128 << 10
)

// eachRecord visits the complete records from an offset on, with the offsets of their ends, until visit returns false.
func eachRecord(f *os.File, offset int64, visit func(record []byte, end int64) bool) error {
	if info, err := f.Stat(); err != nil || info.Size() <= offset {
		return err
	}
	r := bufio.NewReaderSize(io.NewSectionReader(f, offset, math.MaxInt64), readBuffer)
	for {
		record, err := r.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		offset += int64(len(record))
		if !visit(record, offset) {
			return nil
		}
	}
}

// readAt returns up to size bytes.
func readAt(f *os.File, offset, size int64) ([]byte, error) {
	data := make([]byte, size)
	n, err := f.ReadAt(data, offset)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return data[:n], err
}

// fileID returns 0 for a file that has no record yet.
func fileID(f *os.File) (uint64, error) {
	start, err := readAt(f, 0, idBytes)
	first, _, isComplete := bytes.Cut(start, []byte{'\n'})
	if err != nil || !isComplete && len(first) < idBytes {
		return 0, err
	}
	return xxhash.Sum64(first), nil
}

// update counts the new lines in the files of a log, and returns the file of each segment that still has one.
// gap means that lines may have come and gone since the last update.
func (c *cursor) update(files []*os.File) (open map[*segment]*os.File, gap bool, err error) {
	known := len(c.Files)
	open = map[*segment]*os.File{}
	for _, f := range files {
		s, err := c.segmentOf(f, len(open) == 0)
		if err != nil {
			return nil, false, err
		}
		if s == nil {
			continue
		}
		open[s] = f
		if err := c.count(s, f); err != nil {
			return nil, false, err
		}
	}
	if known == 0 {
		gap = len(open) >= tasklog.DefaultKeep && c.Files[0].Sent == 0
	} else if newest := c.Files[known-1]; !newest.gone {
		gap = open[newest] == nil && !c.Final
	}
	for _, s := range c.Files {
		s.gone = open[s] == nil
	}
	c.Since = time.Time{}
	return open, gap, nil
}

// segmentOf finds or adds the segment of a file. It returns nil if the file has no record.
func (c *cursor) segmentOf(f *os.File, isOldest bool) (*segment, error) {
	id, err := fileID(f)
	if id == 0 {
		return nil, err
	}
	for _, s := range c.Files {
		if s.ID != id {
			continue
		}
		// A file that has lost its end is read again, since other lines may have taken the place of those sent.
		last, err := readAt(f, s.Counted-s.Cut-s.LastSize, s.LastSize)
		if err != nil || s.Counted == 0 || xxhash.Sum64(last) == s.LastHash {
			return s, err
		}
	}
	if isOldest {
		if s, err := c.findShortened(f, id); s != nil || err != nil {
			return s, err
		}
	}
	s := &segment{ID: id}
	c.Files = append(c.Files, s)
	return s, nil
}

// findShortened returns the segment of which a file is the end, or nil.
func (c *cursor) findShortened(f *os.File, id uint64) (found *segment, err error) {
	err = eachRecord(f, 0, func(record []byte, end int64) bool {
		hash := xxhash.Sum64(record)
		for _, s := range c.Files {
			if s.LastHash == hash && end < s.Counted {
				s.ID = id
				s.Cut = s.Counted - end
				found = s
			}
		}
		// Records can be equal. In a final log the last match is right; otherwise only the first skips no line.
		return end < maxShortened && (found == nil || c.Final)
	})
	return found, err
}

func (c *cursor) count(s *segment, f *os.File) error {
	return eachRecord(f, s.Counted-s.Cut, func(record []byte, end int64) bool {
		c.unsynced = true
		s.Counted = s.Cut + end
		s.LastHash, s.LastSize = xxhash.Sum64(record), int64(len(record))
		switch line, _, ok := c.parse(record); {
		case !ok:
		case line.Time.Before(c.Since):
			s.skip()
		default:
			s.Waiting++
		}
		return true
	})
}

// skip passes over the waiting lines, and returns their number.
func (s *segment) skip() int64 {
	lines := s.Waiting
	s.Sent = s.Counted
	s.Waiting = 0
	return lines
}

// read visits the waiting lines that the file still has, with the offsets of their ends, until visit returns false.
func (s *segment) read(f *os.File, parse parser, visit func(r logRecord, end int64) bool) error {
	return eachRecord(f, max(s.Sent-s.Cut, 0), func(record []byte, end int64) bool {
		if end += s.Cut; end > s.Counted {
			return false
		}
		line, partial, ok := parse(record)
		return !ok || visit(logRecord{Time: line.Time, Stream: line.Stream, Text: line.Text, Partial: partial}, end)
	})
}

// recount returns how many of the waiting lines are no longer in the file, and forgets them.
func (s *segment) recount(f *os.File, parse parser) (missing int64, err error) {
	var left int64
	err = s.read(f, parse, func(logRecord, int64) bool {
		left++
		return true
	})
	if err != nil {
		return 0, err
	}
	missing = max(s.Waiting-left, 0)
	s.Sent = max(s.Sent, s.Cut)
	s.Waiting = left
	return missing, nil
}

// sweep forgets the files that are no longer needed, and returns how many lines were deleted while they waited.
func (c *cursor) sweep() (deleted int64) {
	c.Files = slices.DeleteFunc(c.Files, func(s *segment) bool {
		if s.gone || c.gone {
			deleted += s.Waiting
			return true
		}
		return false
	})
	if c.Final && c.waiting() == 0 {
		c.Files, c.Free = nil, time.Time{}
	}
	return deleted
}

func (c *cursor) waiting() (lines int64) {
	for _, s := range c.Files {
		lines += s.Waiting
	}
	return lines
}
