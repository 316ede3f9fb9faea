package proxy

import (
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// requestBody passes on the body of a request without buffering it, and limits how long a client may stall it. The transport reads it in a
// goroutine of its own, which may outlive the handler.
type requestBody struct {
	x        *exchange
	stall    time.Duration // 0 for no limit
	complete atomic.Bool

	mu       sync.Mutex
	started  bool  // it cannot be sent again
	finished bool  // the handler has returned, and x must not be used
	err      error // of the client
}

func newRequestBody(x *exchange) *requestBody {
	b := &requestBody{x: x, stall: x.port.limits.stall}
	if isGRPC(x.in) {
		b.stall = 0 // a stream may be silent for any time
	}
	_ = x.control.EnableFullDuplex() // or a response that begins early would discard the rest of the body
	return b
}

// bodyReader is the body for one attempt.
type bodyReader struct {
	*requestBody
	closed bool // guarded by mu
}

func (r *bodyReader) Read(p []byte) (int, error) {
	if r.complete.Load() {
		return 0, io.EOF // a deadline would now hit the read by which net/http notices that a client has gone
	}
	if !r.beginRead() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := r.x.in.Body.Read(p)
	r.endRead(err)
	return n, err
}

func (r *bodyReader) beginRead() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.finished {
		return false
	}
	if r.started = true; r.stall > 0 {
		_ = r.x.control.SetReadDeadline(time.Now().Add(r.stall))
	}
	return true
}

func (r *bodyReader) endRead(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, io.EOF) {
		r.complete.Store(true)
	} else if err != nil && !r.closed {
		r.err = err
	}
	if r.stall > 0 && !r.finished && r.x.in.ProtoMajor > 1 {
		_ = r.x.control.SetReadDeadline(time.Time{})
	}
}

// Close leaves a body that was not read for the next attempt. Otherwise it interrupts a Read in HTTP/2, for which the transport waits when a
// backend ends a stream before the client does.
func (r *bodyReader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed && r.started && !r.finished && r.x.in.ProtoMajor > 1 {
		_ = r.x.in.Body.Close()
	}
	r.closed = true
	return nil
}

// unread reports whether the body can still be sent.
func (b *requestBody) unread() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.started
}

// failure returns the status for a body that the client has not delivered, or 0.
func (b *requestBody) failure() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.err == nil:
		return 0
	case errors.Is(b.err, os.ErrDeadlineExceeded):
		return http.StatusRequestTimeout
	}
	return http.StatusBadRequest
}

// finish discards the rest of a body in HTTP/1, which net/http would do without a deadline.
func (b *requestBody) finish() {
	b.mu.Lock()
	b.finished = true
	failed := b.err != nil
	b.mu.Unlock()
	if b.x.in.ProtoMajor > 1 || b.complete.Load() {
		return
	}
	_ = b.x.FlushError()
	deadline := time.Now()
	if !failed {
		deadline = deadline.Add(lingerTimeout)
	}
	_ = b.x.control.SetReadDeadline(deadline)
	_ = b.x.in.Body.Close()
}
