package registry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"syscall"

	"github.com/containerd/callscreen"

	"warren.io/warren/runtime/internal/dial"
)

// screen is a transport that keeps a registry from making this machine call any address, by a redirect or as its token
// server. It may name public addresses and those of its own class, such as private or loopback, and no weaker scheme.
type screen struct {
	base *http.Transport
	dial net.Dialer
	// closed returns the ranges in which a server may name no host but its own. It may be nil.
	closed func() []netip.Prefix

	mu      sync.Mutex
	servers map[url.URL]*http.Client // by scheme and host
}

type (
	serverKey    struct{}
	elsewhereKey struct{} // marks a request for another host than that of its server
)

// onBehalfOf returns a context whose requests count as named by the server of another request.
func onBehalfOf(ctx context.Context, r *http.Request) context.Context {
	return context.WithValue(ctx, serverKey{}, serverOf(r))
}

// serverOf returns the registry or mirror that has led to a request.
func serverOf(r *http.Request) url.URL {
	if server, ok := r.Context().Value(serverKey{}).(url.URL); ok {
		return server
	}
	first := firstRequest(r).URL
	return url.URL{Scheme: first.Scheme, Host: first.Host}
}

var errClosedRange = errors.New("it is in a closed range")

// RoundTrip implements http.RoundTripper.
func (s *screen) RoundTrip(r *http.Request) (*http.Response, error) {
	server := serverOf(r)
	client, err := s.clientFor(server)
	if err != nil {
		return nil, err
	}
	// A proxy may well be in a closed range, and has its own rules for where it connects.
	if via, _ := dial.ProxyForRequest(r); via == nil && r.URL.Hostname() != server.Hostname() {
		r = r.WithContext(context.WithValue(r.Context(), elsewhereKey{}, true))
	}
	answer, err := client.Transport.RoundTrip(r)
	if errors.Is(err, callscreen.ErrDenied) || errors.Is(err, errClosedRange) {
		s.forget(server) // it may itself have moved to an address of another class
		return nil, fmt.Errorf("%s may not send this machine to %s (see warrenctl help images): %w", server.Host, r.URL.Host, err)
	}
	return answer, err
}

// clientFor returns connections of a server's own, since only a new one is checked.
func (s *screen) clientFor(server url.URL) (*http.Client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if client, ok := s.servers[server]; ok {
		return client, nil
	}
	dial := s.dial
	dial.ControlContext = s.control
	policy, err := callscreen.New(callscreen.WithTarget(server.String()), callscreen.WithDialer(&dial))
	if err != nil {
		return nil, err
	}
	t, err := policy.Wrap(s.base)
	if err != nil {
		return nil, err
	}
	s.servers[server] = &http.Client{Transport: t}
	return s.servers[server], nil
}

// control sees the address that is dialed, so no name gets around it.
func (s *screen) control(ctx context.Context, network, address string, c syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	contains := func(p netip.Prefix) bool { return p.Contains(to.Addr().Unmap().WithZone("")) }
	if ctx.Value(elsewhereKey{}) != nil && s.closed != nil && slices.ContainsFunc(s.closed(), contains) {
		return errClosedRange
	}
	return s.dial.Control(network, address, c)
}

func (s *screen) forget(server url.URL) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if client, ok := s.servers[server]; ok {
		client.CloseIdleConnections()
		delete(s.servers, server)
	}
}

// CloseIdleConnections is called by http.Client.
func (s *screen) CloseIdleConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, client := range s.servers {
		client.CloseIdleConnections()
	}
}
