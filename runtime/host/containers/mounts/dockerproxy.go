package mounts

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"path"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"warren.io/warren/runtime/internal/delay"
)

const (
	// retryDelay is the wait before a request that has failed is passed on again.
	retryDelay = time.Second
	// A client has to send its header in time, and within this size.
	headerTimeout, maxHeader = time.Minute, 64 << 10
)

// ServeDocker answers the requests on a Docker socket until ctx ends. It passes them on over connections that serve
// takes to a manager, and repeats those that fail for as long as their client waits: proxies drop routes at a failure.
func ServeDocker(ctx context.Context, l net.Listener, serve func(context.Context, net.Conn)) {
	quiet := log.New(io.Discard, "", 0) // the task's client reports a cut
	// Each connection has its own to the manager, where events continue from the last list.
	var upstreams sync.Map
	server := &http.Server{
		ErrorLog: quiet, ReadHeaderTimeout: headerTimeout, MaxHeaderBytes: maxHeader,
		Handler: &httputil.ReverseProxy{
			Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" },
			Transport: retrier{}, FlushInterval: -1, ErrorLog: quiet,
		},
		ConnContext: func(requests context.Context, conn net.Conn) context.Context {
			upstream := newUpstream(ctx, serve)
			upstreams.Store(conn, upstream)
			return context.WithValue(requests, upstreamKey{}, upstream)
		},
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				upstream, _ := upstreams.LoadAndDelete(conn)
				upstream.(*http.Transport).CloseIdleConnections()
			}
		},
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	go func() { _ = server.Serve(netutil.LimitListener(l, maxDockerConns)) }() // it ends with Close
}

type upstreamKey struct{}

func newUpstream(ctx context.Context, serve func(context.Context, net.Conn)) *http.Transport {
	return &http.Transport{DisableCompression: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			serve(ctx, far)
			_ = far.Close()
		}()
		return near, nil
	}}
}

// retrier sends a request over the upstream of its connection, until a manager answers it.
type retrier struct{}

// RoundTrip implements http.RoundTripper.
func (retrier) RoundTrip(r *http.Request) (*http.Response, error) {
	upstream := r.Context().Value(upstreamKey{}).(*http.Transport)
	subject := path.Base(r.URL.Path)
	asksANode := subject == "logs" || subject == "stats" // which may be down for good
	for {
		answer, err := upstream.RoundTrip(r)
		isAnswered := err == nil && (answer.StatusCode < http.StatusInternalServerError || asksANode)
		if isAnswered || r.Body != nil { // a body cannot be sent again
			return answer, err
		}
		if err == nil {
			_ = answer.Body.Close()
		}
		if !delay.Sleep(r.Context(), retryDelay) {
			return nil, r.Context().Err()
		}
	}
}
