package main

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// terminal makes a named pipe, into which containerd's shim copies what the task writes to its terminal, and reads the log from there. cancel ends
// that if the task could not be made.
func (o *output) terminal(uri, path string) (cancel func(), err error) {
	log, err := openLog(uri)
	if err != nil {
		return nil, err
	}
	_ = os.Remove(path) // of an interrupted attempt
	if err := unix.Mkfifo(path, 0o600); err != nil {
		return nil, fmt.Errorf("create pipe for terminal: %w", err)
	}
	drained := make(chan struct{})
	o.mu.Lock()
	o.drained = drained
	o.mu.Unlock()
	go func() {
		defer close(drained)
		defer log.Close()
		from, err := os.OpenFile(path, os.O_RDONLY, 0) // waits until the other end is open
		if err != nil {
			return
		}
		log.Copy("stdout", &plainLines{r: from})
		_ = from.Close()
	}()
	return func() {
		if to, err := os.OpenFile(path, os.O_WRONLY|unix.O_NONBLOCK, 0); err == nil {
			_ = to.Close()
		}
	}, nil
}

// plainLines removes the carriage return that a terminal puts before each newline.
type plainLines struct {
	r    io.Reader
	held bool // a carriage return that may be one
}

// Read implements io.Reader.
func (p *plainLines) Read(b []byte) (int, error) {
	if len(b) < 2 {
		return 0, io.ErrShortBuffer
	}
	in := make([]byte, len(b)-1)
	n, err := p.r.Read(in)
	out := b[:0]
	for _, c := range in[:n] {
		if p.held && c != '\n' {
			out = append(out, '\r')
		}
		if p.held = c == '\r'; !p.held {
			out = append(out, c)
		}
	}
	return len(out), err
}
