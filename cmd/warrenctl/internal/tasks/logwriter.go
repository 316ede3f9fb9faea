package tasks

import (
	"bufio"
	"fmt"
	"sync"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/host"
)

// logWriter prints the lines of several tasks, which may arrive concurrently. It collects lines for a moment, which saves writes
// without a noticeable delay.
type logWriter struct {
	p          *ctl.Program
	prefix     bool // lines start with the name of their task
	timestamps bool
	colours    bool

	mu      sync.Mutex
	to      *bufio.Writer
	width   int            // of the longest name so far
	colour  map[string]int // by task, in order of appearance
	dirty   chan struct{}
	ended   chan struct{}
	stopped chan struct{}
}

// flushDelay is how long a line waits for others.
const flushDelay = 5 * time.Millisecond

func newLogOutput(p *ctl.Program, timestamps bool) *logWriter {
	o := &logWriter{p: p, timestamps: timestamps, colours: ctl.IsTerminal(ctl.UnwrapOutput(p.Out)) &&
		p.Getenv("NO_COLOR") == "", to: bufio.NewWriterSize(p.Out, 64<<10),
		colour: map[string]int{}, dirty: make(chan struct{}, 1), ended: make(chan struct{}), stopped: make(chan struct{})}
	go o.flush()
	return o
}

func (o *logWriter) widen(task string) { o.width = max(o.width, len(task)) }

// writeLine prints a line. Notices go to stderr.
func (o *logWriter) writeLine(task string, x host.LogLine) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if x.Stream == host.Notice {
		_ = o.to.Flush()
		o.p.Note("task %q: %s", task, x.Text)
		return
	}
	if o.prefix {
		o.writeName(task)
	}
	if o.timestamps {
		_, _ = o.to.WriteString(x.Time.UTC().Format("2006-01-02T15:04:05.000000Z "))
	}
	_, _ = o.to.WriteString(x.Text)
	_ = o.to.WriteByte('\n')
	select {
	case o.dirty <- struct{}{}:
	default:
	}
}

// palette has colours that are readable on dark and light backgrounds: cyan, yellow, green, magenta, blue, red.
var palette = []int{36, 33, 32, 35, 34, 31}

func (o *logWriter) writeName(task string) {
	o.widen(task)
	if !o.colours {
		_, _ = fmt.Fprintf(o.to, "%-*s | ", o.width, task)
		return
	}
	n, known := o.colour[task]
	if !known {
		n = len(o.colour)
		o.colour[task] = n
	}
	_, _ = fmt.Fprintf(o.to, "\x1b[%dm%-*s |\x1b[0m ", palette[n%len(palette)], o.width, task)
}

// flush writes the collected lines shortly after the first of them.
func (o *logWriter) flush() {
	defer close(o.stopped)
	for {
		select {
		case <-o.ended:
			return
		case <-o.dirty:
		}
		select {
		case <-o.ended:
			return
		case <-time.After(flushDelay):
		}
		o.mu.Lock()
		_ = o.to.Flush()
		o.mu.Unlock()
	}
}

// close writes the remaining lines.
func (o *logWriter) close() {
	close(o.ended)
	<-o.stopped
	o.mu.Lock()
	defer o.mu.Unlock()
	_ = o.to.Flush()
}
