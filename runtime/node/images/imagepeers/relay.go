package imagepeers

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"time"

	"warren.io/warren/runtime/host"
)

// relayTimeout bounds each step in connecting through a manager, which takes several round trips over a slow link.
const relayTimeout = 6 * time.Second

// ReasonRelayed is the reason of the event that images come through a manager's port instead of the mesh.
const ReasonRelayed = "ImageRelayed"

// dialRelayed connects to NODE:PORT through a manager. The manager passes on the bytes of TLS, and decides nothing about what may be read.
func (p *Peers) dialRelayed(ctx context.Context, address string) (net.Conn, error) {
	node, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	stream, err := p.Relay(ctx, node)
	if err != nil {
		return nil, fmt.Errorf("connect to node %s through a manager: %w", node, err)
	}
	if _, reported := p.relayed.LoadOrStore(node, true); !reported {
		p.OnEvent(host.Event{Reason: ReasonRelayed,
			Message: fmt.Sprintf("node %s did not answer on TCP port %d inside the mesh; images from there come through a manager's port", node, Port)})
	}
	near, far := net.Pipe() // for its deadlines
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
		_ = from.Close()
	}
	go pass(stream, far)
	go pass(far, stream)
	return near, nil
}

// Accept returns a new connection to the image server of this node, for a node that has come through a manager.
func (p *Peers) Accept() (net.Conn, error) {
	node, _, err := p.keys()
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	go func() { _ = p.newServer(node).Serve(&oneConn{tls.Server(far, p.peerTLS(node)), far.LocalAddr()}) }()
	return near, nil
}

// oneConn is a listener with a single connection, which outlives it.
type oneConn struct {
	conn net.Conn
	addr net.Addr
}

// Accept implements net.Listener.
func (l *oneConn) Accept() (net.Conn, error) {
	c := l.conn
	if c == nil {
		return nil, net.ErrClosed
	}
	l.conn = nil
	return c, nil
}

// Close implements net.Listener.
func (*oneConn) Close() error { return nil }

// Addr implements net.Listener.
func (l *oneConn) Addr() net.Addr { return l.addr }
