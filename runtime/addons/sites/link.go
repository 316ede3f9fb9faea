package sites

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// This file connects a manager to the relay that the cluster's Relay names. Each manager does that by itself,
// from its own copy of the store, since the link is needed most when there is no leader.

// connector keeps the link of a manager.
type connector struct {
	Node string
	Log  logr.Logger
	// Local is read, and Store is written. Neither decrypts secrets, so both work on a locked manager.
	Local, Store store.Store
	Keyring      *encryption.Keyring
	// StoreID changes when the cluster is recovered.
	StoreID   string
	Revision  func() store.Revision
	HasQuorum func() bool
	// Serve starts to serve the API on a listener, with TLS. It returns how to get the current certificate.
	Serve func(context.Context, *relay.Listener) (func() tls.Certificate, error)
	// Summarize, if not nil, describes the site until its context ends.
	Summarize func(ctx context.Context, set func([]byte) error)
	// Revoke carries out a revocation that has waited at the relay.
	Revoke func(ctx context.Context, site string, r relay.Revocation) error
	// Succession is nil unless this machine has replaced another. StandDown gets the notice of one that has replaced this.
	Succession *pki.SuccessionNotice
	StandDown  func(context.Context, pki.SuccessionNotice)
}

const (
	retryInterval = time.Second
	// pollInterval is for the quorum and the certificate, both in memory. etcd does not notify of a lost leader.
	pollInterval = 500 * time.Millisecond
)

// Run works until ctx ends. Without a Relay it only watches for one.
func (c *connector) Run(ctx context.Context) {
	var current *session
	store.Follow(ctx, c.Local, v1.RelayKind.Name, retryInterval, func(_ string, o meta.Object) {
		r, _ := o.(*v1.Relay)
		if current != nil && !current.isFor(r) {
			current.stop()
			current = nil
		}
		switch {
		case r == nil:
		case current == nil:
			current = c.start(ctx, r)
		default:
			current.status.setRelay(r)
		}
	}, func() {})
	if current != nil {
		current.stop()
	}
}

// session is the work for one spec of the Relay.
type session struct {
	*connector
	relay    *v1.Relay
	status   *linkStatus
	reporter relay.Reporter
	cancel   context.CancelFunc
	work     sync.WaitGroup
}

func (c *connector) start(ctx context.Context, r *v1.Relay) *session {
	s := &session{connector: c, relay: r, status: newLinkStatus(c, r)}
	ctx, s.cancel = context.WithCancel(ctx)
	s.work.Go(func() { s.status.run(ctx) })
	s.work.Go(func() { store.Follow(ctx, c.Local, v1.NodeKind.Name, retryInterval, s.setNode, s.status.setSynced) })
	s.work.Go(func() {
		store.Follow(ctx, c.Local, v1.AuthorityKind.Name, retryInterval, s.status.setAuthority, func() {})
	})
	s.work.Go(func() { s.run(ctx) })
	return s
}

func (s *session) stop() {
	s.cancel()
	s.work.Wait()
}

func (s *session) isFor(r *v1.Relay) bool {
	was := &s.relay.Metadata
	return r != nil && r.Metadata.UID == was.UID && r.Metadata.Generation == was.Generation
}

func (s *session) setNode(name string, o meta.Object) {
	n, _ := o.(*v1.Node)
	if n != nil && name == s.Node {
		s.reporter.SetSpare(v1.IsWitness(n) || n.Spec.ManagerMode == v1.ManagerStandby)
	}
	s.status.setLive(name, n != nil && n.Status.Role == v1.RoleManager && n.Status.State != v1.NodeDown)
}

func (s *session) run(ctx context.Context) {
	streams := relay.NewListener()
	defer streams.Close()
	certificate, err := s.Serve(ctx, streams)
	for failures := 1; err != nil; failures++ {
		s.status.setAttempt("", err)
		if !delay.Sleep(ctx, delay.Backoff(failures, retryInterval, time.Minute)) {
			return
		}
		certificate, err = s.Serve(ctx, streams)
	}
	if s.Summarize != nil {
		s.work.Go(func() { s.Summarize(ctx, s.reporter.SetSummary) })
	}
	for ctx.Err() == nil {
		s.runLink(ctx, streams, certificate)
	}
}

// runLink returns when the cluster has stopped trusting an authority. The next link tells the relay so.
func (s *session) runLink(ctx context.Context, streams *relay.Listener, certificate func() tls.Certificate) {
	var shown atomic.Pointer[tls.Certificate]
	link := relay.Link{
		Addresses: s.status.addresses, Fingerprint: s.relay.Spec.Fingerprint,
		Reporter: &s.reporter, Streams: streams, OnAttempt: s.status.setAttempt, OnReplaced: s.StandDown,
		Revoke:    func(ctx context.Context, r relay.Revocation) error { return s.Revoke(ctx, s.relay.Spec.Site, r) },
		StoreTurn: s.storeTurn,
		Identify: func() (relay.Hello, tls.Certificate) {
			cert := certificate()
			shown.Store(&cert)
			return s.hello(), withEndorsements(cert, s.status.allEndorsements())
		},
	}
	s.reporter.SetQuorum(s.HasQuorum())
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.work.Go(func() {
		for delay.Sleep(ctx, pollInterval) {
			s.reporter.SetQuorum(s.HasQuorum())
			if was := shown.Load(); was != nil && !hasAll(certificate(), was.Certificate[1:]...) {
				cancel()
			}
		}
	})
	link.Run(ctx)
}

func (s *session) hello() relay.Hello {
	h := relay.Hello{Site: s.relay.Spec.Site, Store: s.StoreID, Revision: s.Revision(), Succession: s.Succession}
	if !s.Keyring.Locked() {
		h.Secret = string(store.Decrypt(s.relay, s.Keyring).(*v1.Relay).Spec.Enrollment.Plain)
	}
	return h
}

func hasAll(chain tls.Certificate, certs ...[]byte) bool {
	for _, der := range certs {
		if !slices.ContainsFunc(chain.Certificate, func(c []byte) bool { return bytes.Equal(c, der) }) {
			return false
		}
	}
	return true
}

func withEndorsements(chain tls.Certificate, endorsements []string) tls.Certificate {
	chain.Certificate = slices.Clone(chain.Certificate)
	for _, text := range endorsements {
		if block, _ := pem.Decode([]byte(text)); block != nil && !hasAll(chain, block.Bytes) {
			chain.Certificate = append(chain.Certificate, block.Bytes)
		}
	}
	return chain
}
