package proxy

import (
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
)

var (
	errNoBackend = errors.New("the service has no ready task")
	// discardLog is for the messages of ReverseProxy about clients that go away.
	discardLog = log.New(io.Discard, "", 0)
)

func (x *exchange) forward() {
	proxy := httputil.ReverseProxy{Rewrite: x.rewrite, Transport: x, ErrorHandler: x.proxyError, BufferPool: buffers{}, ErrorLog: discardLog}
	if x.isForUI() {
		proxy.Transport = x.port.ui
	}
	proxy.ServeHTTP(x, x.in)
}

// RoundTrip implements http.RoundTripper. It tries other backends as long as that cannot repeat an effect.
func (x *exchange) RoundTrip(out *http.Request) (*http.Response, error) {
	http2 := isGRPC(x.in) || x.route.h2c && out.Header["Upgrade"] == nil
	tried, sends, err := make([]*backend, 0, maxAttempts), 0, errNoBackend
	for len(tried) < maxAttempts && x.choose(tried) {
		b := x.backend
		if len(tried) > 0 {
			out = out.Clone(out.Context()) // the last transport may still read it
		}
		tried, out.URL.Scheme, out.URL.Host = append(tried, b), schemeOf(b.key.tls), b.address
		if x.body != nil {
			out.Body = &bodyReader{requestBody: x.body}
		}
		var res *http.Response
		res, err = b.roundTrip(out, http2)
		if b.observe(res, err); err == nil {
			b.answered()
			if x.passage != nil && res.StatusCode == http.StatusSwitchingProtocols { // which skips WriteHeader
				x.changeResponse(res.Header)
			}
			return res, nil
		}
		if out.Body != nil {
			_ = out.Body.Close()
		}
		_, unsent := errors.AsType[dialError](err)
		if !unsent {
			sends++
		}
		if out.Context().Err() != nil || x.body != nil && !x.body.unread() || !unsent && (!isIdempotent(out.Method) || sends == maxSends) {
			break
		}
	}
	return nil, err
}

// choose acquires a backend that was not tried yet. It reports whether there is one.
func (x *exchange) choose(tried []*backend) bool {
	x.releaseBackend()
	r := x.route
	if len(tried) > 0 {
		r = x.port.table.Load().routes[r.key]
	}
	for ; r != nil; r = x.port.table.Load().routes[r.key] { // a backend is removed after the table was replaced
		b := x.stickyBackend(r, tried)
		switch {
		case b != nil:
		case r.affinity:
			b = r.backendFor(x.client(), tried)
		default:
			b = r.nextBackend(tried)
		}
		if b == nil || b.acquire() {
			x.backend = b
			break
		}
	}
	return x.backend != nil
}

func (x *exchange) releaseBackend() {
	if x.backend != nil {
		x.backend.release()
		x.backend = nil
	}
}

func isIdempotent(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return false
}

// isGRPC is false for gRPC-Web, which works with any version of HTTP.
func isGRPC(r *http.Request) bool {
	if r.ProtoMajor < 2 {
		return false
	}
	rest, ok := strings.CutPrefix(r.Header.Get("Content-Type"), "application/grpc")
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

func (x *exchange) proxyError(_ http.ResponseWriter, _ *http.Request, err error) {
	switch {
	case x.status != 0: // the protocol was switched
	case x.body != nil && x.body.failure() != 0:
		x.fail(x.body.failure(), "the body of the request is malformed or incomplete")
	case x.in.Context().Err() != nil:
		x.abortIfGone()
	case x.isForUI():
		x.fail(http.StatusServiceUnavailable, "the page is not running on this node")
	case errors.Is(err, errNoBackend):
		x.fail(http.StatusServiceUnavailable, err.Error())
	default:
		x.port.warn("request failed", "ingress", x.route.ingress, "service", x.route.service, "error", err)
		x.fail(http.StatusBadGateway, "no task of the service has answered")
	}
}

func (x *exchange) abortIfGone() {
	if x.in.Context().Err() != nil {
		x.count(statusClientGone)
		panic(http.ErrAbortHandler) // a client that has only closed its sending side must not get an empty 200
	}
}

// buffers implements httputil.BufferPool.
type buffers struct{}

type buffer = [32 << 10]byte

var bufferPool = sync.Pool{New: func() any { return new(buffer) }}

// Get implements httputil.BufferPool.
func (buffers) Get() []byte { return bufferPool.Get().(*buffer)[:] }

// Put implements httputil.BufferPool.
func (buffers) Put(b []byte) { bufferPool.Put((*buffer)(b)) }
