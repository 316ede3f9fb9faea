package tasklog

import (
	"bytes"
	"strings"
	"time"
)

// Line is a line that a task has written.
type Line struct {
	Time   time.Time // of its last part
	Stream string
	Text   string
}

// maxLine limits what is joined: a line that never ends is returned in pieces of this size.
const maxLine = 1 << 20

// rec is a record in a file.
type rec struct {
	time   time.Time
	stream string
	tag    byte
	text   []byte
}

func (r rec) endsLine() bool  { return r.tag == 'F' }
func (r rec) isPreview() bool { return r.tag == previewBegins || r.tag == previewContinues }

// parse reads "time stream tag text\n". ok is false for a record that a power cut has damaged.
func parse(b []byte) (rec, bool) {
	at, b, ok1 := bytes.Cut(b, []byte{' '})
	stream, b, ok2 := bytes.Cut(b, []byte{' '})
	tag, b, ok3 := bytes.Cut(b, []byte{' '})
	if !ok1 || !ok2 || !ok3 || len(tag) != 1 || !bytes.ContainsAny(tag, "FPUC") {
		return rec{}, false
	}
	t, err := time.Parse(time.RFC3339Nano, string(at))
	name := string(stream)
	if err != nil || name != "stdout" && name != "stderr" {
		return rec{}, false
	}
	return rec{t, name, tag[0], bytes.TrimSuffix(b, []byte{'\n'})}, true
}

// take adds a record, and emits the line that ends with it.
func (r *reader) take(text []byte) error {
	p, ok := parse(text)
	if !ok {
		return nil
	}
	l := r.open[p.stream]
	if l == nil {
		l = &openLine{}
		r.open[p.stream] = l
	}
	if p.isPreview() {
		l.addPreview(p)
		return nil
	}
	if !p.endsLine() && len(l.parts) < maxLine {
		*l = openLine{parts: append(l.parts, p.text...), shown: l.shown}
		return nil
	}
	defer func() { *l = openLine{parts: l.parts[:0]} }()
	if !r.selects(p.time) {
		return nil
	}
	return r.emitNew(l, Line{Time: p.time, Stream: p.stream, Text: string(append(l.parts, p.text...))})
}

// selects reports whether the next line, which has the given time, is to be emitted. It counts those before the tail.
func (r *reader) selects(at time.Time) bool {
	if !r.only.has(at) {
		return false
	}
	if r.skip > 0 {
		r.skip--
		return false
	}
	return true
}

// emitNew emits a line without the beginning that was emitted while it was unfinished.
func (r *reader) emitNew(l *openLine, line Line) error {
	shown := l.shown
	l.shown = line.Text
	line.Text = strings.TrimPrefix(line.Text, shown)
	if shown != "" && shown == l.shown {
		return nil
	}
	r.latest = line.Time
	return r.emit(line)
}
