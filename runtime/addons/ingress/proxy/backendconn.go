package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// dialError is a failure before anything was sent.
type dialError struct{ error }

// dialer notices within 30 s that the node of a backend has gone while a response is awaited.
var dialer = net.Dialer{Timeout: dialTimeout, KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 3 * time.Second, Count: 5}}

func (b *backend) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := b.connect(ctx, network, address)
	if err != nil {
		if ctx.Err() == nil {
			b.avoid()
		}
		return nil, err
	}
	return &backendConn{Conn: c, backend: b}, nil
}

// backendConn closes itself when what it sends is not acknowledged, as when the node of the backend has lost power. The kernel would try for 15
// minutes. TCP_USER_TIMEOUT would also end an upload that a live backend is slow to read.
type backendConn struct {
	net.Conn
	backend  *backend
	watched  atomic.Bool
	upgraded atomic.Bool
}

// roundTrip sends a request, and tells its connection if the backend has switched protocols.
func (b *backend) roundTrip(out *http.Request, http2 bool) (*http.Response, error) {
	if http2 || out.Header["Upgrade"] == nil {
		return b.transport(http2).RoundTrip(out)
	}
	var conn net.Conn
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conn = got.Conn }}
	res, err := b.transport(http2).RoundTrip(out.WithContext(httptrace.WithClientTrace(out.Context(), trace)))
	if err == nil && res.StatusCode == http.StatusSwitchingProtocols {
		if secure, ok := conn.(*tls.Conn); ok {
			conn = secure.NetConn()
		}
		conn.(*backendConn).upgraded.Store(true)
	}
	return res, err
}

func (c *backendConn) retransmitLimit() uint8 {
	if c.upgraded.Load() {
		return maxUpgradedRetransmits
	}
	return maxRetransmits
}

func (c *backendConn) Write(p []byte) (int, error) {
	c.watch() // the write may block
	defer c.watch()
	return c.Conn.Write(p)
}

// CloseWrite passes on the end of one direction of an upgraded connection.
func (c *backendConn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }

func (c *backendConn) watch() {
	if !c.watched.Load() && !c.watched.Swap(true) {
		time.AfterFunc(ackCheckInterval, c.check)
	}
}

func (c *backendConn) check() {
	c.watched.Store(false)
	var info *unix.TCPInfo
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	}
	switch {
	case info == nil || err != nil: // it is closed
	case info.Retransmits >= c.retransmitLimit():
		c.backend.avoid()
		_ = c.Conn.(*net.TCPConn).SetLinger(0) // the request must not arrive later
		_ = c.Close()
	case info.Unacked > 0:
		c.watch()
	}
}
