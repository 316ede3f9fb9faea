package tasklog

import (
	"bufio"
	"errors"
	"io"
	"math"
	"os"

	"warren.io/warren/runtime/internal/osfile"
)

// tail returns the files with the last lines, and how many lines to skip from the offset of the first of them.
func tail(files []*os.File, o Options) ([]*os.File, int, error) {
	lines, from, streams := 0, len(files), map[string]bool{}
	for from > 0 && (lines < o.Tail || from == len(files)) { // the newest also for no lines, since others may follow
		from--
		c, err := seekTail(files[from], o, o.Tail-lines, streams)
		if err != nil {
			return files, 0, err
		}
		lines += c.lines
		for stream := range c.endsInPreview {
			streams[stream] = true
		}
	}
	osfile.CloseAll(files[:from])
	return files[from:], max(lines-o.Tail, 0), nil
}

// firstLook is how much of the end of a file is read for its last lines, before more is.
const firstLook = 32 << 10

// seekTail moves f to a record after which it has the wanted number of whole lines, or to its start, and counts from there.
// later has the streams with records in newer files.
func seekTail(f *os.File, o Options, wanted int, later map[string]bool) (count, error) {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return count{}, err
	}
	for look := int64(firstLook); ; look *= 8 {
		start := max(size-look, 0)
		in := bufio.NewReaderSize(io.NewSectionReader(f, start, math.MaxInt64), maxBatch)
		if start > 0 {
			cut, _ := in.ReadBytes('\n') // the next read has the error
			start += int64(len(cut))
		}
		c, err := countLines(in, o, later)
		if err != nil {
			return c, err
		}
		if start == 0 || c.lines-c.doubtful >= wanted {
			_, err = f.Seek(start, io.SeekStart)
			return c, err
		}
	}
}

// count is what the end of a file has.
type count struct {
	lines int
	// doubtful is the number of lines up to the last that is the first of its stream, and so may have begun earlier.
	doubtful      int
	endsInPreview map[string]bool // by stream
}

// countLines counts the lines that are selected. A preview counts if it is the last record of its stream.
func countLines(in *bufio.Reader, o Options, later map[string]bool) (count, error) {
	c, hasEnded := count{endsInPreview: map[string]bool{}}, map[string]bool{}
	for {
		text, err := in.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return c, err
		}
		rec, ok := parse(text)
		if !ok || err != nil {
			continue
		}
		c.endsInPreview[rec.stream] = rec.isPreview() && o.has(rec.time)
		if rec.endsLine() && o.has(rec.time) {
			c.lines++
		}
		if rec.endsLine() && !hasEnded[rec.stream] {
			hasEnded[rec.stream], c.doubtful = true, c.lines
		}
	}
	for stream, counts := range c.endsInPreview {
		if counts && !later[stream] {
			c.lines++
		}
		if !hasEnded[stream] {
			c.doubtful = math.MaxInt
		}
	}
	return c, nil
}
