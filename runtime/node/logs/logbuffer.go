package logs

import (
	"bytes"
	"io"
	"slices"
	"sync"
)

// Limits of a LogBuffer.
const (
	maxBufferLines = 1000
	maxLineBytes   = 4 << 10
	maxBufferBytes = 1 << 20
)

// LogBuffer keeps the last lines of a log in memory for bug reports: on many machines nobody else keeps them.
type LogBuffer struct {
	mu    sync.Mutex
	lines [][]byte
	bytes int
	also  io.Writer
}

// CopyTo writes the lines so far and all later ones to w, too. It ignores the errors of w.
func (l *LogBuffer) CopyTo(w io.Writer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.also == nil {
		_, _ = w.Write(bytes.Join(l.lines, nil))
	}
	l.also = w
}

// Write implements io.Writer. Each call is one line.
func (l *LogBuffer) Write(p []byte) (int, error) {
	line := bytes.Clone(p[:min(len(p), maxLineBytes)])
	if len(line) < len(p) {
		line = append(line, " ...\n"...)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.also != nil {
		_, _ = l.also.Write(p)
	}
	l.lines = append(l.lines, line)
	l.bytes += len(line)
	drop := 0
	for ; len(l.lines)-drop > maxBufferLines || l.bytes > maxBufferBytes; drop++ {
		l.bytes -= len(l.lines[drop])
	}
	l.lines = slices.Delete(l.lines, 0, drop)
	return len(p), nil
}

// Bytes returns the lines, oldest first.
func (l *LogBuffer) Bytes() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Join(l.lines, nil)
}
