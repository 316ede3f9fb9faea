package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/internal/chans"
)

// connMux accepts connections and passes each to one of three listeners: http for net/http, grpc for gRPC's own transport, and anonymous for gRPC
// over TLS with neither a certificate nor a credential.
type connMux struct {
	http, grpc, anonymous *chans.Listener
	callers               callers
	stopping              context.Context

	mu             sync.Mutex
	closed         bool
	listeners      map[net.Listener]struct{}
	waiting        map[net.Conn]struct{} // nothing was received yet
	anonymousCount int                   // with TLS and without a certificate
	onError        func(from net.Addr, err error)
	conns          map[*sniffedConn]string // with a certificate, by its common name
	passwords      map[*passwordUse]struct{}
	work           sync.WaitGroup
}

func newConnMux() *connMux {
	return &connMux{http: newConnListener(), grpc: newConnListener(), anonymous: newConnListener(), listeners: map[net.Listener]struct{}{}, waiting: map[net.Conn]struct{}{}, conns: map[*sniffedConn]string{},
		passwords: map[*passwordUse]struct{}{}}
}

// accept accepts the connections of l until it is closed. A machine without free file descriptors gets time to recover.
func (s *connMux) accept(l net.Listener) error {
	if !s.add(l) {
		return net.ErrClosed
	}
	defer s.remove(l)
	for {
		c, err := l.Accept()
		var soft interface{ Temporary() bool }
		switch {
		case err == nil:
			s.start(c)
		case errors.As(err, &soft) && soft.Temporary():
			time.Sleep(50 * time.Millisecond) //nolint:forbidigo // nothing signals free file descriptors
		default:
			return err
		}
	}
}

func (s *connMux) add(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = l.Close()
		return false
	}
	s.listeners[l] = struct{}{}
	return true
}

func (s *connMux) remove(l net.Listener) {
	_ = l.Close()
	s.mu.Lock()
	delete(s.listeners, l)
	s.mu.Unlock()
}

func (s *connMux) start(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = c.Close()
		return
	}
	s.evictIdle(c)
	s.waiting[c] = struct{}{}
	s.work.Go(func() { s.sniff(c) })
}

// sniff reads the first bytes, on a TLS connection after the handshake, and passes the connection on.
func (s *connMux) sniff(c net.Conn) {
	first := make([]byte, 4) // HTTP/2 begins with "PRI * HTTP/2.0"; no HTTP/1.1 method is PRI
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	err := readFull(c, first)
	s.mu.Lock()
	delete(s.waiting, c)
	s.mu.Unlock()
	if err != nil {
		s.onError(c.RemoteAddr(), err)
		_ = c.Close()
		return
	}
	_ = c.SetDeadline(time.Time{})
	to := s.http
	if t, secure := c.(*tls.Conn); string(first) == "PRI " && !(secure && speaksHTTP(t)) {
		to = s.grpc
		if secure && len(t.ConnectionState().PeerCertificates) == 0 {
			to = s.anonymous
		}
	}
	g := &sniffedConn{Conn: c, peeked: first}
	s.track(g)
	if !s.admit(g) {
		s.onError(c.RemoteAddr(), errTooManyConns)
		_ = c.Close()
		return
	}
	if to == s.anonymous {
		s.routeByFirstCall(g)
	} else if !to.Deliver(context.Background(), g) {
		_ = g.Close()
	}
}

// track remembers a connection with a certificate until it is closed, so that it can be cut.
func (s *connMux) track(g *sniffedConn) {
	cert := g.certificate()
	if cert == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns[g] = cert.Subject.CommonName
	g.onClose = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, g)
	}
}

// passwordUse is a request whose certificate is in its password, and not in its connection.
type passwordUse struct {
	conn *sniffedConn
	cert *x509.Certificate
}

// trackPassword lets closeConns cut the connection of such a request until it has ended. It ignores other requests.
func (s *connMux) trackPassword(c net.Conn, cert *x509.Certificate) (ended func()) {
	conn, ok := c.(*sniffedConn)
	if !ok || cert == nil || conn.certificate() != nil {
		return func() {}
	}
	use := &passwordUse{conn, cert}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.passwords[use] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.passwords, use)
	}
}

// closeConns cuts the connections with a common name, except those that may stay. Nothing more may pass, not even a farewell.
// The store ends the streams of its members itself: it may need the vote of a removed manager, which has to learn of its removal.
func (s *connMux) closeConns(name string, stays func(*x509.Certificate) bool) (ended int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for g, is := range s.conns {
		if is == name && !g.servesPeer.Load() && !stays(g.certificate()) {
			_ = g.Conn.(*tls.Conn).NetConn().Close()
			ended++
		}
	}
	for use := range s.passwords {
		if use.cert.Subject.CommonName == name && !stays(use.cert) {
			use.conn.cut()
			ended++
		}
	}
	return ended
}

func readFull(c net.Conn, b []byte) error {
	for n := 0; n < len(b); {
		m, err := c.Read(b[n:])
		if n += m; err != nil && n < len(b) {
			return err
		}
	}
	return nil
}

// close closes all listeners, and the connections on which nothing was received yet.
func (s *connMux) close() {
	s.mu.Lock()
	s.closed = true
	for l := range s.listeners {
		_ = l.Close()
	}
	for c := range s.waiting {
		_ = c.Close()
	}
	s.mu.Unlock()
	_ = s.http.Close()
	_ = s.grpc.Close()
	_ = s.anonymous.Close()
	s.work.Wait()
}

// newConnListener returns a listener for what connMux passes on. It stands for several, and has no address of its own.
func newConnListener() *chans.Listener {
	return chans.NewListener(&net.UnixAddr{Name: "warren", Net: "unix"})
}

// sniffedConn is a connection whose first bytes were read already.
type sniffedConn struct {
	net.Conn
	peeked  []byte
	onClose func() // may be nil, and may be called more than once

	hasStreamed atomic.Bool // see dismiss
	servesPeer  atomic.Bool // it carries only a request between members of the store

	mu       sync.Mutex
	closed   bool
	bindings map[context.Context]func() bool // see bindTo
}

// certificate returns the certificate of the other side, nil if it has none.
func (g *sniffedConn) certificate() *x509.Certificate {
	if t, ok := g.Conn.(*tls.Conn); ok {
		if certs := t.ConnectionState().PeerCertificates; len(certs) > 0 {
			return certs[0]
		}
	}
	return nil
}

// Close implements net.Conn.
func (g *sniffedConn) Close() error {
	g.unbind()
	if g.onClose != nil {
		g.onClose()
	}
	return g.Conn.Close()
}

// Read implements net.Conn.
func (g *sniffedConn) Read(b []byte) (int, error) {
	if len(g.peeked) == 0 {
		return g.Conn.Read(b)
	}
	n := copy(b, g.peeked)
	g.peeked = g.peeked[n:]
	return n, nil
}

// Limits for connections of unknown callers.
const (
	maxWaiting   = 1024 // connections on which nothing was received yet
	maxAnonymous = 256  // connections with TLS and without a certificate
)

var errTooManyConns = errors.New("too many concurrent connections without a certificate")

// evictIdle closes one of the waiting connections if there are too many: any one, so that whoever floods the port mostly hits itself, while others
// get through if they send something soon. The caller holds the lock.
func (s *connMux) evictIdle(newcomer net.Conn) {
	if _, port := newcomer.(*tls.Conn); !port || len(s.waiting) < maxWaiting {
		return
	}
	for c := range s.waiting {
		if t, ok := c.(*tls.Conn); ok {
			_ = t.NetConn().Close()
			delete(s.waiting, c)
			return
		}
	}
}

// admit counts the connections without a certificate, and rejects those beyond the limit.
func (s *connMux) admit(g *sniffedConn) bool {
	if _, port := g.Conn.(*tls.Conn); !port || g.certificate() != nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.anonymousCount >= maxAnonymous {
		return false
	}
	s.anonymousCount++
	gone := false
	g.onClose = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !gone {
			gone = true
			s.anonymousCount--
		}
	}
	return true
}
