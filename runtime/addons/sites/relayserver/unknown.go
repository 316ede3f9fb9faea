package relayserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Limits of connections that have not shown a known key yet.
const (
	maxUnknown            = 256
	authenticationTimeout = 20 * time.Second
)

// unknownConns limits such connections. When there are too many, the oldest one of the busiest source is closed, so a
// flood mostly hits itself.
type unknownConns struct {
	mu    sync.Mutex
	conns []unknownConn // the oldest first
}

type unknownConn struct {
	raw     net.Conn
	source  netip.Addr
	timeout *time.Timer
}

type connKey struct{}

// rawConn returns the connection below TLS. Closing it never waits.
func rawConn(c net.Conn) net.Conn { return c.(*tls.Conn).NetConn() }

func ipOf(address string) netip.Addr {
	at, _ := netip.ParseAddrPort(address)
	return at.Addr().Unmap()
}

// sourceOf takes an IPv6 network for one source, since its owner has all of its addresses.
func sourceOf(c net.Conn) netip.Addr {
	ip := ipOf(c.RemoteAddr().String())
	if network, err := ip.Prefix(64); err == nil {
		return network.Addr()
	}
	return ip
}

func (u *unknownConns) add(ctx context.Context, c net.Conn) context.Context {
	raw := rawConn(c)
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.conns) >= maxUnknown {
		u.evictLocked()
	}
	timeout := time.AfterFunc(authenticationTimeout, func() { _ = raw.Close() })
	u.conns = append(u.conns, unknownConn{raw: raw, source: sourceOf(raw), timeout: timeout})
	return context.WithValue(ctx, connKey{}, raw)
}

func (u *unknownConns) evictLocked() {
	counts := map[netip.Addr]int{}
	for _, c := range u.conns {
		counts[c.source]++
	}
	victim := slices.MaxFunc(u.conns, func(a, b unknownConn) int { return counts[a.source] - counts[b.source] })
	_ = victim.raw.Close()
	u.removeLocked(victim.raw)
}

func (u *unknownConns) onState(c net.Conn, state http.ConnState) {
	if state == http.StateClosed {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.removeLocked(rawConn(c))
	}
}

// admit lifts the limits from the connection of a request.
func (u *unknownConns) admit(r *http.Request) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.removeLocked(r.Context().Value(connKey{}).(net.Conn))
}

func (u *unknownConns) removeLocked(raw net.Conn) {
	if i := slices.IndexFunc(u.conns, func(c unknownConn) bool { return c.raw == raw }); i >= 0 {
		u.conns[i].timeout.Stop()
		u.conns = slices.Delete(u.conns, i, i+1)
	}
}
