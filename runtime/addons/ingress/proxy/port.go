package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"log"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// endpoint is a port, and what is spoken there.
type endpoint struct {
	Port int  `json:"port"`
	TLS  bool `json:"tls"`
}

// port serves one listener.
type port struct {
	*server
	listener       *net.TCPListener
	http           *http.Server
	secure         bool
	scheme, number string // for forwarding headers

	draining atomic.Bool
	open     sync.WaitGroup // its connections, and the loop that accepts them
	quiet    chan struct{}  // closed when no request starts any more
	done     chan struct{}  // closed when it has no listener and no connection
}

func (s *server) serve(at endpoint, l *net.TCPListener) *port {
	p := &port{server: s, listener: l, secure: at.TLS, scheme: "http", number: strconv.Itoa(at.Port), quiet: make(chan struct{}), done: make(chan struct{})}
	p.http = &http.Server{
		Handler:                      p,
		Protocols:                    new(http.Protocols),
		HTTP2:                        &http.HTTP2Config{MaxConcurrentStreams: maxStreams, WriteByteTimeout: s.limits.stall, MaxReadFrameSize: 16 << 10},
		MaxHeaderBytes:               maxHeaderBytes,
		MaxHeaderValueCount:          maxHeaderBytes, // only the size is limited
		ReadHeaderTimeout:            s.limits.header,
		IdleTimeout:                  s.limits.idle,
		DisableGeneralOptionsHandler: true, // it would read a body without a deadline
		ErrorLog:                     log.New(panicLog{s}, "", 0),
	}
	p.http.Protocols.SetHTTP1(true)
	p.http.Protocols.SetHTTP2(at.TLS)
	p.http.Protocols.SetUnencryptedHTTP2(!at.TLS) // for gRPC
	serve := p.http.Serve
	if at.TLS {
		p.scheme = "https"
		p.http.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return s.keys.Load().find(hello), nil
		}}
		serve = func(l net.Listener) error { return p.http.ServeTLS(l, "", "") }
	}
	p.open.Go(func() {
		// Serve retries what is temporary. After anything else nobody would accept connections, so the process must be started again.
		if err := serve(limitedListener{l, p}); !p.draining.Load() && !errors.Is(err, net.ErrClosed) {
			panic(err)
		}
	})
	go func() {
		p.open.Wait()
		close(p.done)
	}()
	return p
}

// drain closes the listener at once, and each connection after its next response or after drainGrace.
func (p *port) drain() {
	p.draining.Store(true)
	_ = p.listener.Close()
	go func() {
		defer close(p.quiet)
		select {
		case <-p.done:
		case <-time.After(drainGrace):
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // Shutdown need not wait, and would not wait for WebSockets
		_ = p.http.Shutdown(ctx)
	}()
}

// limitedListener counts connections, and refuses those over the limit.
type limitedListener struct {
	*net.TCPListener
	port *port
}

const tooManyConnections = "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: 46\r\n\r\n" +
	"503 Service Unavailable: too many connections\n"

// Accept implements net.Listener.
func (l limitedListener) Accept() (net.Conn, error) {
	p := l.port
	for {
		c, err := l.AcceptTCP()
		if err != nil {
			return nil, err
		}
		if p.connections.Add(1) <= p.limits.connections {
			p.open.Add(1)
			return &countedConn{TCPConn: c, port: p}, nil
		}
		p.connections.Add(-1)
		p.refused.Add(1)
		if !p.secure {
			_, _ = c.Write([]byte(tooManyConnections)) // fits into the empty buffer of the socket
		}
		_ = c.Close()
	}
}

type countedConn struct {
	*net.TCPConn
	port   *port
	closed atomic.Bool
}

func (c *countedConn) Close() error {
	err := c.TCPConn.Close()
	if !c.closed.Swap(true) {
		if c.port.connections.Add(-1) == 0 && c.port.onIdle != nil {
			c.port.onIdle()
		}
		c.port.open.Done()
	}
	return err
}

// panicLog keeps the panics among the messages of net/http. The rest is about what clients do wrong, which on the internet is all the time.
type panicLog struct{ *server }

func (l panicLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("panic serving")) {
		l.warn(string(line))
	}
	return len(line), nil
}
