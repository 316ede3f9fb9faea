package fakeagents

import (
	"context"
	"net"
	"sync/atomic"

	"warren.io/warren/e2e/testbed"
)

// link connects an agent to one of the managers, from the network of a host.
type link struct {
	host     *testbed.Host
	managers []string
	next     atomic.Int64 // the manager to try first
	received *atomic.Int64
}

// dial connects to the first manager that answers, starting with the last one that did.
func (l *link) dial(ctx context.Context) (c net.Conn, err error) {
	for range l.managers {
		if c, err = l.host.Dial(ctx, "tcp", l.managers[int(l.next.Load())%len(l.managers)]); err == nil {
			return countedConn{c, l.received}, nil
		}
		l.next.Add(1)
	}
	return nil, err
}

type countedConn struct {
	net.Conn
	received *atomic.Int64
}

// Read implements net.Conn.
func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}
