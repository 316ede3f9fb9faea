package proxy

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// backendKey identifies a backend. A port that routes use with and without TLS is two backends.
// So is one with two server names, since a connection keeps the name of its handshake.
type backendKey struct {
	netip.AddrPort
	tls        bool
	serverName string // for SNI, or ""
}

// backend is a port of a task. Each has its own transports, because idle connections can only be closed for a whole transport.
type backend struct {
	key          backendKey
	address      string
	check        protocolCheck
	listening    listenCheck
	http1, http2 atomic.Pointer[http.Transport] // nil until they are needed
	avoidedTill  atomic.Int64                   // by uptime; 0 if it is healthy
	inFlight     atomic.Int64
	removed      atomic.Bool
	unused       chan struct{} // closed when it is removed and has no request
	closeUnused  sync.Once
}

func newBackend(key backendKey) *backend {
	return &backend{key: key, address: key.String(), unused: make(chan struct{})}
}

var started = time.Now()

// uptime is not affected by changes of the clock.
func uptime() int64 { return int64(time.Since(started)) }

// usable reports whether a request may go to the backend. When it has been avoided long enough, one request tries it.
func (b *backend) usable() bool {
	till := b.avoidedTill.Load()
	return till == 0 || uptime() >= till && b.avoidedTill.CompareAndSwap(till, uptime()+int64(avoidFor))
}

func (b *backend) avoid() { b.avoidedTill.Store(uptime() + int64(avoidFor)) }

func (b *backend) answered() {
	if b.avoidedTill.Load() != 0 {
		b.avoidedTill.Store(0)
	}
}

func (b *backend) transport(http2 bool) *http.Transport {
	slot := &b.http1
	if http2 {
		slot = &b.http2
	}
	if slot.Load() == nil {
		slot.CompareAndSwap(nil, b.newTransport(b.dial, b.key.tls, http2))
	}
	return slot.Load()
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

func (b *backend) newTransport(dial dialFunc, withTLS, http2 bool) *http.Transport {
	t := &http.Transport{DialContext: dial, Protocols: new(http.Protocols), DisableCompression: true,
		MaxIdleConnsPerHost: maxIdlePerBackend, IdleConnTimeout: backendIdleTimeout, MaxResponseHeaderBytes: 1 << 20}
	t.Protocols.SetHTTP1(!http2)
	t.Protocols.SetHTTP2(http2 && withTLS)
	t.Protocols.SetUnencryptedHTTP2(http2 && !withTLS)
	if withTLS {
		t.TLSClientConfig, t.TLSHandshakeTimeout = backendTLS(b.key.serverName), handshakeTimeout
	}
	return t
}

// acquire begins a request, unless the backend was removed.
func (b *backend) acquire() bool {
	b.inFlight.Add(1)
	if b.removed.Load() {
		b.release()
		return false
	}
	return true
}

// release ends a request.
func (b *backend) release() {
	left := b.inFlight.Add(-1)
	if !b.removed.Load() {
		return
	}
	for _, t := range []*http.Transport{b.http1.Load(), b.http2.Load()} {
		if t != nil {
			t.CloseIdleConnections()
		}
	}
	if left == 0 {
		b.closeUnused.Do(func() { close(b.unused) })
	}
}

// remove lets no more requests begin, and closes the idle connections. The others are closed when their requests end.
func (b *backend) remove() {
	b.inFlight.Add(1)
	b.removed.Store(true)
	b.release()
}
