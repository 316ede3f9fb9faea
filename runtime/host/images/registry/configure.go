package registry

import (
	"crypto/x509"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"warren.io/warren/runtime/internal/dial"
)

// clients is the part of a Source that Configure replaces.
type clients struct {
	mirrors  []Mirror
	direct   *http.Client // for registries
	mirrored *http.Client // does not wait long, since there is another server to try
	slots    chan struct{}
	logins   []Login
	replaced chan struct{} // closed by the next Configure
}

// Configure replaces Logins, Mirrors, Authorities and Parallel. Layers that have been requested keep the former ones.
func (s *Source) Configure(c Config) {
	if c.Parallel <= 0 {
		c.Parallel = DefaultParallel
	}
	trusted := s.trustedWith(c.Authorities)
	link := s.config.Link
	client := func(timeout, whileBusy time.Duration, closed func() []netip.Prefix) *http.Client {
		return &http.Client{Transport: newPolite(ranged{link.transport(s.transport(trusted, timeout, closed))}, whileBusy)}
	}
	next := &clients{
		mirrors: c.Mirrors, slots: make(chan struct{}, c.Parallel), logins: c.Logins, replaced: make(chan struct{}),
		direct:   client(30*time.Second, busyPatience, link.closedRanges),
		mirrored: client(mirrorPatience, 0, nil), // an admin has chosen these servers
	}
	if old := s.clients.Load(); old != nil {
		defer old.closeIdle()
		if cap(old.slots) == c.Parallel {
			next.slots = old.slots
		}
	}
	if old := s.clients.Swap(next); old != nil {
		close(old.replaced)
	}
}

func (s *Source) trustedWith(authorities []string) *x509.CertPool {
	if len(authorities) == 0 {
		return s.trusted
	}
	text := []byte(strings.Join(authorities, "\n"))
	if s.trusted == nil {
		pool, _ := dial.Roots(text)
		return pool
	}
	pool := s.trusted.Clone()
	pool.AppendCertsFromPEM(text)
	return pool
}

func (c *clients) closeIdle() {
	c.direct.CloseIdleConnections()
	c.mirrored.CloseIdleConnections()
}
