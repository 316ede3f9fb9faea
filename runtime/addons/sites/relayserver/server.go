// Package relayserver is the relay: it accepts the links of sites, and joins the connections of users to them.
// See hack/design/sites.md#the-relay.
package relayserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/time/rate"

	"warren.io/warren/runtime/addons/signon"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/chans"
)

// Config is what a relay is started with.
type Config struct {
	// Dir exists, and no other relay uses it.
	Dir string
	// Advertise is the HOST:PORT in tokens.
	Advertise string
	Log       logr.Logger
	// PingAfter is the silence after which the relay pings. The default is longer than that of managers, so that only
	// one side pays for pings.
	PingAfter time.Duration
	// RebootTimeout is how long a site may be away for its reboot. It has a default.
	RebootTimeout time.Duration
}

// Server is a relay.
type Server struct {
	config       Config
	cert         tls.Certificate
	registry     *registry
	unknown      unknownConns
	boxes        boxes
	claims       claims
	reboots      reboots
	idTokens     signon.Verifier
	transport    *http.Transport
	probeTimeout time.Duration

	refusalLog rate.Sometimes
	refused    atomic.Int64
	received   atomic.Int64 // bytes, over links
	sent       atomic.Int64

	mu       sync.Mutex
	stopped  bool
	links    map[string][]*link // by site
	streams  map[*stream]struct{}
	contacts map[string]contact // by site, as of the end of its last link
	changed  chans.Signal
}

// Open reads the directory of a relay, or sets up a new one.
func Open(c Config) (*Server, error) {
	c.PingAfter = cmp.Or(c.PingAfter, relay.PingAfter+15*time.Second)
	s := &Server{
		config: c, probeTimeout: 12 * time.Second, refusalLog: rate.Sometimes{First: 20, Interval: 10 * time.Second},
		transport: newTransport(c.PingAfter),
		links:     map[string][]*link{}, streams: map[*stream]struct{}{},
		boxes: boxes{byCode: map[string]*box{}}, claims: claims{byID: map[string]*claim{}},
	}
	var err error
	if s.registry, err = openRegistry(c.Dir); err != nil {
		return nil, err
	}
	if s.cert, err = openKey(c.Dir); err != nil {
		return nil, err
	}
	s.loadReboots()
	s.loadContacts()
	s.announceMove()
	for _, session := range s.registry.get().Sessions {
		s.enforceAtEnd(session)
	}
	return s, s.writeAdminToken()
}

// Serve serves a listener until ctx ends or the listener fails. It may be called once.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	server := &http.Server{
		Handler: s.routes(), MaxHeaderBytes: 4 << 10, ErrorLog: log.New(io.Discard, "", 0),
		ReadHeaderTimeout: authenticationTimeout, WriteTimeout: time.Minute, ReadTimeout: time.Minute,
		ConnContext: s.unknown.add, ConnState: s.unknown.onState,
	}
	server.SetKeepAlivesEnabled(false)
	var work sync.WaitGroup
	changed := s.Changed()
	work.Go(func() { s.keepContacts(ctx, changed) })
	work.Go(func() { s.giveTurns(ctx) })
	context.AfterFunc(ctx, func() { _ = server.Close() })
	err := server.Serve(tls.NewListener(l, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{s.cert}, ClientAuth: tls.RequireAnyClientCert,
	}))
	if ctx.Err() != nil {
		err = nil
	}
	cancel()
	work.Wait()
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	s.enforce()
	s.boxes.stop()
	_, unsaved := s.saveContacts()
	return errors.Join(err, unsaved)
}

// Changed returns a channel that is closed at the next change of Sites, other than of a last contact.
func (s *Server) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed.Next()
}

// update changes the records, and ends what they no longer allow.
func (s *Server) update(change func(*records) error) error {
	if err := s.registry.update(change); err != nil {
		return err
	}
	s.enforce()
	s.boxes.enforce(s.registry)
	return nil
}

func (s *Server) enforce() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, links := range s.links {
		for _, l := range links {
			if !s.allowsLinkLocked(l) {
				s.removeLinkLocked(l)
			}
		}
	}
	for st := range s.streams {
		if !s.allowsStreamLocked(st) {
			st.cancel()
		}
	}
	sites := s.registry.get().Sites
	maps.DeleteFunc(s.contacts, func(name string, _ contact) bool { return sites[name].Authority == "" })
	s.changed.Broadcast()
}
