// Package proxy is the reverse proxy of a node. It runs in the process `warren ingress`, which outlives warren. The Supervisor in warren starts
// that process, and sends it sockets, routes and certificates.
package proxy

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/chans"
)

// config is what the process serves.
type config struct {
	Routes       []host.Route
	Certificates []certificate
	Passwords    map[string]map[string]string // the hashes of users, by passwordsID
	Challenges   map[string]string
	HTTPSPort    int // for redirects
}

// server is the proxy. A request works with the table of the moment, so that it takes no lock.
type server struct {
	limits limits
	log    *slog.Logger
	hashes *hashQueue
	ui     uiTransport
	// onIdle, if set, is called when the last connection was closed.
	onIdle func()
	// checked is notified when the result of wrongProtocols or closedPorts may have changed.
	checked chan struct{}

	table       atomic.Pointer[table]
	keys        atomic.Pointer[keyring]
	connections atomic.Int64
	refused     atomic.Int64
	unrouted    requestCounts
	durations   histogram
	logLimit    rate.Sometimes // clients must not be able to flood the log

	mu      sync.Mutex
	ports   map[endpoint]*port
	closing []*port // accept no more, but may have connections
}

func newServer(l limits, log *slog.Logger) *server {
	s := &server{limits: l, log: log, ports: map[endpoint]*port{}, logLimit: rate.Sometimes{Interval: time.Second}}
	s.hashes, s.checked, s.ui = newHashQueue(), make(chan struct{}, 1), newUITransport(uiSocket)
	s.table.Store(&table{checked: s.checked})
	s.keys.Store(&keyring{})
	return s
}

// configure puts c into effect, and returns what is wrong with its new certificates, by ID. It waits for the requests to removed backends.
func (s *server) configure(c *config) (bad map[string]string) {
	s.mu.Lock()
	keys, bad := newKeyring(c.Certificates, s.keys.Load())
	s.keys.Store(keys)
	old := s.table.Load()
	t := newTable(c, old)
	s.table.Store(t)
	s.mu.Unlock()
	var removed []*backend
	for address, b := range old.backends {
		if t.backends[address] == nil {
			b.remove()
			removed = append(removed, b)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.limits.settle)
	defer cancel()
	for _, b := range removed {
		chans.Wait(ctx, b.unused)
	}
	return bad
}

// listen serves exactly these listeners, which it takes over. One for an endpoint that is served already is the same socket.
func (s *server) listen(listeners map[endpoint]*net.TCPListener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = slices.DeleteFunc(s.closing, func(p *port) bool { return chans.IsClosed(p.done) })
	for at, p := range s.ports {
		if listeners[at] == nil {
			delete(s.ports, at)
			s.closing = append(s.closing, p)
			p.drain()
		}
	}
	for at, l := range listeners {
		if s.ports[at] != nil {
			_ = l.Close()
			continue
		}
		s.ports[at] = s.serve(at, l)
	}
}

// sockets returns copies of the descriptors of the listeners.
func (s *server) sockets() (sockets, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := sockets{}
	for at, p := range s.ports {
		fd, err := daemon.Dup(p.listener)
		if err != nil {
			out.close()
			return nil, err
		}
		out[at] = fd
	}
	return out, nil
}

// drain stops accepting connections, and returns when no request starts any more. Those in flight go on.
func (s *server) drain() {
	for _, p := range s.closePorts() {
		<-p.quiet
	}
}

// shutdown stops accepting connections, and waits until all are closed or ctx ends.
func (s *server) shutdown(ctx context.Context) {
	for _, p := range s.closePorts() {
		chans.Wait(ctx, p.done)
	}
}

func (s *server) closePorts() []*port {
	s.listen(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.closing)
}

func (s *server) warn(message string, args ...any) {
	s.logLimit.Do(func() { s.log.Warn(message, args...) })
}
