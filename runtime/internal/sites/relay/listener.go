package relay

import (
	"context"
	"net"
	"sync"
)

// Listener accepts the connections that arrive over links. It has no port.
type Listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// NewListener returns an open Listener.
func NewListener() *Listener {
	return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// deliver reports whether a connection was accepted.
func (l *Listener) deliver(ctx context.Context, c net.Conn) bool {
	select {
	case l.conns <- c:
		return true
	case <-l.closed:
	case <-ctx.Done():
	}
	return false
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (*Listener) Addr() net.Addr { return addr("relay") }

// addr describes the way of a connection. It never parses as an IP address, so nothing takes it for that of a node.
type addr string

// Network implements net.Addr.
func (addr) Network() string { return "relay" }

func (a addr) String() string { return string(a) }

type streamConn struct {
	net.Conn
	from addr
}

// RemoteAddr implements net.Conn.
func (c streamConn) RemoteAddr() net.Addr { return c.from }
