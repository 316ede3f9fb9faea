package proxy

import (
	"bufio"
	"net"
	"net/http"
	"sync"
	"time"
)

// exchange is a request and its response. As the http.ResponseWriter it counts the response, and limits how long a client may stall it.
type exchange struct {
	http.ResponseWriter
	control http.ResponseController
	port    *port
	in      *http.Request
	body    *requestBody // nil if there is none
	began   time.Time
	route   *route   // nil if there is none
	backend *backend // of the last attempt
	passage *passage // nil unless the route has steps
	status  int      // 0 until the header is written

	stalled  *time.Timer // in HTTP/2
	buffered bool        // some of the body was not flushed
	mu       sync.Mutex
	finished bool // the handler has returned, and control must not be used
}

// statusClientGone is what nginx logs for a client that has not waited for the response.
const statusClientGone = 499

func (p *port) begin(w http.ResponseWriter, r *http.Request) *exchange {
	x := &exchange{ResponseWriter: w, control: *http.NewResponseController(w), port: p, in: r, began: time.Now()}
	if r.ContentLength != 0 {
		x.body = newRequestBody(x)
	}
	return x
}

func (x *exchange) finish() {
	x.releaseBackend()
	if x.status == http.StatusSwitchingProtocols {
		return
	}
	if x.body != nil {
		x.body.finish()
	}
	if x.in.ProtoMajor < 2 {
		x.beginWrite() // of what is still buffered
		return
	}
	if x.buffered {
		_ = x.FlushError()
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.finished = true
}

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(status int) {
	if status >= http.StatusOK {
		x.count(status)
		h := x.Header()
		if x.passage != nil {
			x.changeResponse(h)
		}
		if _, ok := h["Content-Type"]; !ok {
			h["Content-Type"] = nil // or net/http would guess one
		}
		if x.port.draining.Load() || x.in.ProtoMajor == 1 && x.body != nil && !x.body.complete.Load() {
			h.Set("Connection", "close") // GOAWAY in HTTP/2
		}
	}
	x.beginWrite()
	x.ResponseWriter.WriteHeader(status)
	x.endWrite()
}

func (x *exchange) Write(p []byte) (int, error) {
	x.beginWrite()
	defer x.endWrite()
	x.buffered = true
	return x.ResponseWriter.Write(p)
}

// FlushError is for http.ResponseController.
func (x *exchange) FlushError() error {
	x.beginWrite()
	defer x.endWrite()
	x.buffered = false
	return x.control.Flush()
}

// Hijack implements http.Hijacker. It clears the deadlines of the connection.
func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, buffered, err := x.control.Hijack()
	if err == nil {
		x.count(http.StatusSwitchingProtocols)
		x.releaseBackend() // there is no point in waiting for a WebSocket
	}
	return c, buffered, err
}

// beginWrite limits the time of a write. HTTP/2 needs a timer of our own: there a deadline also ends a stream that waits for its backend, and
// one that is set as the stream ends keeps it in memory.
func (x *exchange) beginWrite() {
	switch stall := x.port.limits.stall; {
	case x.in.ProtoMajor < 2:
		_ = x.control.SetWriteDeadline(time.Now().Add(stall))
	case x.stalled == nil:
		x.stalled = time.AfterFunc(stall, x.resetStream)
	default:
		x.stalled.Reset(stall)
	}
}

func (x *exchange) endWrite() {
	if x.stalled != nil {
		x.stalled.Stop()
	}
}

func (x *exchange) resetStream() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.finished {
		_ = x.control.SetWriteDeadline(time.Unix(1, 0))
	}
}

func (x *exchange) count(status int) {
	x.status = status
	if x.route == nil {
		x.port.unrouted.add(status)
		return
	}
	x.route.requests.add(status)
	if x.passage != nil {
		x.logAccess()
	}
	x.port.durations.add(time.Since(x.began))
}
