package relay

import (
	"net"

	"warren.io/warren/runtime/internal/chans"
)

// Listener accepts the connections that arrive over links.
type Listener = chans.Listener

// NewListener returns an open Listener.
func NewListener() *Listener { return chans.NewListener(addr("relay")) }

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
