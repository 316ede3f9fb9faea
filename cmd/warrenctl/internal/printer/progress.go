package printer

import (
	"fmt"
	"io"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// ProgressReader shows the progress of reading a file.
type ProgressReader struct {
	io.Reader
	Progress
	Size, read int64
}

func (r *ProgressReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	r.read += int64(n)
	r.Show(r.read, ctl.When(r.Size > 0, " of "+v1.Size(meta.Bytes(r.Size))))
	return n, err
}

// Progress shows an amount of data on a terminal, in a line that is overwritten.
type Progress struct {
	Program *ctl.Program
	What    string
	shown   time.Time
}

// Show shows an amount and a remark after it, at most ten times a second.
func (b *Progress) Show(n int64, after string) {
	if now := b.Program.Now(); b.Program.Interactive && now.Sub(b.shown) > 100*time.Millisecond {
		b.shown = now
		_, _ = fmt.Fprintf(b.Program.Err, "\r\x1b[K%s: %s%s", b.What, v1.Size(meta.Bytes(n)), after)
	}
}

// Copied shows an amount without a remark.
func (b *Progress) Copied(n int64) { b.Show(n, "") }

// End removes the line.
func (b *Progress) End() {
	if !b.shown.IsZero() {
		_, _ = fmt.Fprint(b.Program.Err, "\r\x1b[K")
	}
}

// LiveLines are lines at the end of a terminal that change. Without a terminal they are not shown.
type LiveLines struct {
	Program *ctl.Program
	lines   map[string]string // by what they are about
	drawn   int
	last    time.Time
}

// Set changes the line about something; an empty text removes it.
func (l *LiveLines) Set(about, text string) {
	if !l.Program.Interactive {
		return
	}
	if l.lines == nil {
		l.lines = map[string]string{}
	}
	if l.lines[about] = ctl.EscapeAll(text); text == "" {
		delete(l.lines, about)
	}
	if now := l.Program.Now(); now.Sub(l.last) > 100*time.Millisecond {
		l.last = now
		l.Clear()
		for _, about := range meta.SortedKeys(l.lines) {
			_, _ = fmt.Fprintln(l.Program.Err, l.lines[about])
		}
		l.drawn = len(l.lines)
	}
}

// Clear removes the lines until the next change, so that something else can be printed.
func (l *LiveLines) Clear() {
	if l.drawn > 0 {
		_, _ = fmt.Fprintf(l.Program.Err, "\x1b[%dA\r\x1b[J", l.drawn)
		l.drawn = 0
	}
}
