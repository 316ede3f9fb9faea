package tasklog

import (
	"maps"
	"slices"
	"time"
)

// previewDelay is how long the text of an unfinished line stays out of the log.
const previewDelay = time.Second

// The tags of previews.
const (
	previewBegins    = 'U'
	previewContinues = 'C'
)

func (c *copier) schedulePreview() {
	if c.timer == nil && c.held > c.previewed {
		c.timer = time.AfterFunc(previewDelay, c.writePreview)
	}
}

// resetPreview forgets the previews of a text that has been written as a record.
func (c *copier) resetPreview() {
	if c.timer != nil {
		c.timer.Stop()
	}
	c.timer, c.previewed = nil, 0
}

// writePreview writes what is new in an unfinished line.
func (c *copier) writePreview() {
	c.cutting.Lock()
	defer c.cutting.Unlock()
	c.timer = nil
	end := wholeRunes(c.in[:c.held])
	if end <= c.previewed {
		return
	}
	tag := byte(previewContinues)
	if c.previewed == 0 {
		tag = previewBegins
	}
	c.at = c.log.now().UTC().Format(stamp)
	c.record(tag, c.in[c.previewed:end])
	c.previewed = end
	c.flush()
}

// openLine is what a reader has of the line of a stream that has not ended.
type openLine struct {
	parts   []byte    // of its P records
	preview []byte    // what follows those
	at      time.Time // of the latest preview; zero once that has been handled
	shown   string    // the text that has been emitted
}

func (l *openLine) addPreview(p rec) {
	if p.tag == previewBegins || len(l.preview) > maxRecord { // the latter only if records were dropped
		l.preview = l.preview[:0]
	}
	l.preview, l.at = append(l.preview, p.text...), p.time
}

// emitUnfinished emits what is new in the unfinished lines. The reader has to be at the end of the log, so that a line
// that has ended meanwhile comes in one piece.
func (r *reader) emitUnfinished() error {
	for _, stream := range slices.Sorted(maps.Keys(r.open)) {
		l := r.open[stream]
		at := l.at
		l.at = time.Time{}
		if at.IsZero() || !r.selects(at) {
			continue
		}
		if at.Before(r.latest) { // a client resumes at the time of its last line
			at = r.latest
		}
		if err := r.emitNew(l, Line{Time: at, Stream: stream, Text: string(l.parts) + string(l.preview)}); err != nil {
			return err
		}
	}
	return nil
}
