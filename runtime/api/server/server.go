// Package server serves the API of a node: gRPC, and the same objects as JSON over HTTP, on the same listeners.
// Package access decides who may call what.
//
// connMux (mux.go) tells connections apart by their first bytes: HTTP/2 goes to gRPC's own transport, all else to net/http. TLS clients that offer
// HTTP/1.1 besides HTTP/2 may send both kinds of requests, so their connections go to net/http, too. Measured on 2 busy cores, unary Get from memory
// over a unix socket takes 0.04 ms (p50) and 0.14 ms (p95). So it does with cmux, which waits for the first byte for ever unless told otherwise, and
// cannot tell gRPC who a TLS peer is; net/http's HTTP/2 with grpc.Server.ServeHTTP takes 0.10 and 0.30 ms.
package server

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/audit"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Config is what a Server serves. Store and Kinds are required. Calls that need something else that is nil fail with "not served by this node".
type Config struct {
	Store store.Store // with admission
	Kinds meta.Kinds

	Hosts Hosts // the machines with tasks, images and volumes
	// Logs finds the logs of removed tasks, too. Without it, only those of Hosts are served.
	Logs LogFinder

	// Health runs all readiness checks. It should take less than a second, since probes wait for it.
	Health func(ctx context.Context) []rpc.Check
	// Info returns facts about the node, without Ready, which comes from Health.
	Info func(ctx context.Context) (rpc.Info, error)
	// Graph returns the contracts of all controllers, one line each.
	Graph func() []string
	// Why explains the state of an object; store.ErrNotFound if it does not exist.
	Why func(ctx context.Context, key meta.Key) ([]string, error)
	// Stop begins to stop warren and returns before the server is shut down, so that the caller gets an answer. With tasks, it stops them first.
	Stop func(ctx context.Context, tasks bool) error
	// Backup writes a backup as text, including keys.
	Backup func(ctx context.Context, w io.Writer) error
	// Membership admits nodes and users, and Nodes knows the nodes; nil where there cannot be any.
	Membership Membership
	Nodes      *access.Nodes
	// SuccessorEpoch returns the epoch in which this manager has replaced another machine, or 0. It may be nil.
	SuccessorEpoch func() int64
	// Claim returns what this manager says of its store. It may be nil.
	Claim func() pki.StoreClaim
	// CheckManager returns an error on a worker. It may be nil.
	CheckManager func() error
	// Peers serves what managers send each other to keep the store.
	Peers Peers
	// Volumes sends the data of volumes to the nodes that they move to.
	Volumes VolumeData
	// Restores returns the node that prepares the restore of a volume, "" for this one.
	Restores func(ctx context.Context, node string) (Restores, error)
	// NodeOperations reaches the nodes themselves.
	NodeOperations NodeOperations
	// Retirement wipes nodes, so that they wait at the site relay again.
	Retirement rpc.RetirementServer
	// BackupObjects stores the backups of other nodes.
	BackupObjects rpc.BackupObjectsServer
	// Bundles applies signed files with manifests and images.
	Bundles Bundles
	// Docker makes the Engine API of Docker.
	Docker func(DockerCluster) DockerAPI
	// GitHook takes a notification of a git server for the GitSource of a name.
	GitHook func(ctx context.Context, name string, header http.Header, body io.Reader) error
	// Audit emits the changes that people made, oldest first.
	Audit func(ctx context.Context, q rpc.AuditQuery, emit func(rpc.Change) error) error
	// RecordCall adds a call or a refusal to the audit log. An empty key stands for this node.
	RecordCall func(rpc.Change)
	// Metrics serves /metrics.
	Metrics http.Handler
	// Scrapers returns the node of a name, unless that is "" or the name of this node.
	Scrapers func(node string) (other Scraper, isLocal bool, err error)
	// Debug emits what a bug report needs to know of this process. A part that fails does not hold back the others.
	Debug func(ctx context.Context, emit func(rpc.Report) error) error
	// Pprof serves /debug/pprof/, on the node's own socket only.
	Pprof http.Handler

	Log logr.Logger
}

// Peers serves HTTP/1.1 between managers.
type Peers struct {
	Match       func(*http.Request) bool                              // reports whether a request is between managers, by its path
	Handler     func() http.Handler                                   // authorizes and answers them; nil until the store is there
	ConnContext func(ctx context.Context, c net.Conn) context.Context // tunes their connections
}

// Limits of a connection.
const (
	maxStreams  = 1000        // at once; further calls wait
	maxHeaders  = 64 << 10    // bytes per call
	pingAfter   = time.Minute // of silence, before a ping
	pingTimeout = 20 * time.Second
)

// handshakeTimeout is for TLS and the first bytes, and for the headers of a request. Tests shorten it.
var handshakeTimeout = 10 * time.Second

// httpShutdownTimeout is for HTTP/1.1 requests after all other calls have ended. They are short, except those of other managers, which go on as long
// as they can.
const httpShutdownTimeout = 500 * time.Millisecond

// Server serves the API. Create one with New.
type Server struct {
	config   Config
	life     *lifetime
	access   *access.Authorizer
	calls    interceptors
	objects  *objects
	machines machines
	health   readiness
	moves    *movesServer
	metrics  *metricsServer
	bodies   bodyReader
	docker   DockerAPI

	grpc      *grpc.Server
	anonymous *grpc.Server // for callers without a certificate
	web       *grpc.Server // for calls through net/http; apart from grpc, which could not stop gracefully with these
	http      *http.Server
	mux       *connMux
	start     sync.Once
}

// lifetime is how long a server and its calls last.
type lifetime struct {
	stopping context.Context // ends the streams that would go on for ever
	stop     context.CancelCauseFunc
	begin    sync.Mutex // held while something starts that Shutdown waits for
	running  sync.WaitGroup
}

// starts calls do, which adds to running, unless the server is stopping already.
func (l *lifetime) starts(do func()) bool {
	l.begin.Lock()
	defer l.begin.Unlock()
	if l.stopping.Err() != nil {
		return false
	}
	do()
	return true
}

// with returns a context that ends with the server, too, for calls that would go on for ever.
func (l *lifetime) with(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	release := context.AfterFunc(l.stopping, func() { cancel(errStopping) })
	return ctx, func() { release(); cancel(nil) }
}

// ErrClosed is returned by Serve after Shutdown.
var ErrClosed = errors.New("server is shut down")

// errStopping ends open streams.
var errStopping = fmt.Errorf("warren is stopping: %w", store.ErrUnavailable)

// New returns a server that serves nothing yet.
func New(c Config) *Server {
	s, refusals := &Server{config: c, life: &lifetime{}, machines: machines{c.Hosts}, mux: newConnMux()}, &refusalLog{log: c.Log}
	s.life.stopping, s.life.stop = context.WithCancelCause(context.Background())
	s.mux.onError = func(from net.Addr, err error) {
		if s.life.stopping.Err() == nil {
			refusals.broken(from, err)
		}
	}
	s.access = &access.Authorizer{Store: c.Store, Nodes: c.Nodes, Users: access.NewUsers(s.life.stopping, c.Store, s.life.running.Go, s.CloseConns), OnDenied: refusals.denied}
	s.access.Credentials = access.NewCredentials(s.access.Users, s.life.running.Go)
	s.mux.callers, s.mux.stopping = callers{s.access}, s.life.stopping
	s.calls = interceptors{callers: callers{s.access}, life: s.life, log: c.Log, membership: c.Membership != nil}
	s.calls.lookups = lookups{s.machines, c.Logs}
	s.calls.auditor = &audit.Auditor{Record: c.RecordCall}
	s.objects = &objects{access: s.access, patience: 15 * time.Second}
	s.bodies = newBodyReader()
	s.health = readiness{checks: c.Health, metrics: c.Metrics, life: s.life}
	s.moves = &movesServer{data: c.Volumes, callers: s.calls.callers, life: s.life, refusals: refusals, expected: map[string]expectedConn{}}
	s.metrics = &metricsServer{Server: s}
	if c.Docker != nil {
		s.docker = c.Docker(s.dockerCluster())
	}
	peers := peerRoute{Peers: c.Peers, nodes: c.Nodes, refusals: refusals}
	s.grpc, s.anonymous, s.web = newGRPC(s), newAnonymousGRPC(s), newGRPC(s)
	s.http = &http.Server{
		Handler:           s.calls.recoverHTTP(refuseOtherOrigins(s.serveGRPC(peers.serve(s.moves.serveConns(confirmWrites(s.routes())))))),
		Protocols:         webProtocols(),
		ReadHeaderTimeout: handshakeTimeout,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    maxHeaders,
		ConnContext:       peers.connContext,
		ErrorLog:          log.New(io.Discard, "", 0), // of broken connections; recoverHTTP logs panics
	}
	return s
}

// Serve serves a listener until Shutdown, or until the listener fails. It may be called for several listeners. For TLS, use one of ListenTLS.
func (s *Server) Serve(l net.Listener) error {
	if !s.life.starts(func() { s.start.Do(s.serveProtocols) }) {
		return errors.Join(ErrClosed, l.Close())
	}
	err := s.mux.accept(l)
	if s.life.stopping.Err() != nil {
		return ErrClosed
	}
	return fmt.Errorf("serve %s: %w", l.Addr(), err)
}

func (s *Server) serveProtocols() {
	s.life.running.Go(func() { _ = s.grpc.Serve(s.mux.grpc) })
	s.life.running.Go(func() { _ = s.anonymous.Serve(s.mux.anonymous) })
	s.life.running.Go(func() { _ = s.http.Serve(s.mux.http) })
}

// Shutdown rejects new connections, ends watches and followed logs with an error that says so, lets other calls finish, and returns when nothing of
// this server is running any more. When ctx ends, it cuts the connections.
func (s *Server) Shutdown(ctx context.Context) error {
	s.life.begin.Lock()
	s.life.stop(errStopping)
	s.life.begin.Unlock()
	s.mux.close()
	calm := make(chan struct{})
	go func() {
		defer close(calm)
		s.anonymous.Stop() // clients try again
		s.grpc.GracefulStop()
	}()
	var err error
	select {
	case <-calm:
	case <-ctx.Done():
		err = fmt.Errorf("shut down server: %w", ctx.Err())
		s.grpc.Stop()
		<-calm
	}
	ctx, cancel := context.WithTimeout(ctx, httpShutdownTimeout)
	defer cancel()
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close()
	}
	s.web.Stop()
	s.life.running.Wait()
	return err
}

// CloseConns closes the connections with a certificate for name, except those that may stay, and returns their number. Later calls are authorized
// again.
func (s *Server) CloseConns(name string, stays func(*x509.Certificate) bool) (ended int) {
	return s.mux.closeConns(name, stays)
}
