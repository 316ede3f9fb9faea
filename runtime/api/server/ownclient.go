package server

import (
	"context"
	"net"

	"google.golang.org/grpc/peer"
)

// ownPreface is how Warren's Go client begins a connection: HTTP/2's preface, and a SETTINGS frame with its window.
const ownPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x04\x00\x40\x00\x00"

// preface is the beginning of what a connection has received. It is complete before the first call begins.
type preface struct {
	bytes [len(ownPreface)]byte
	n     int
}

func (p *preface) isOwnClient() bool { return string(p.bytes[:p.n]) == ownPreface }

// isOwnClient reports whether a call comes from package client, in whichever version a program was built with. The
// answer grants nothing: it only decides whether a partial result is an error.
func isOwnClient(ctx context.Context) bool {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return false
	}
	c, ok := p.AuthInfo.(interface{ isOwnClient() bool })
	return ok && c.isOwnClient()
}

// prefaceConn records the preface of a connection.
type prefaceConn struct {
	net.Conn
	preface preface
}

// Read implements net.Conn.
func (c *prefaceConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if p := &c.preface; p.n < len(p.bytes) {
		p.n += copy(p.bytes[p.n:], b[:n])
	}
	return n, err
}
