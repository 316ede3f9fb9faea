package tasklog

import "os"

// Open opens the files of a log, the oldest first, for a reader that keeps its own position.
func Open(dir string) ([]*os.File, error) { return openAll(dir) }

// ParseRecord reads one record of a file. partial means that the line goes on in the next record of its stream.
// ok is false if the record is damaged, or is a preview, whose text a later record has, too.
func ParseRecord(record []byte) (line Line, partial, ok bool) {
	r, ok := parse(record)
	return Line{Time: r.time, Stream: r.stream, Text: string(r.text)}, !r.endsLine(), ok && !r.isPreview()
}
