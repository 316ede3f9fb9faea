// Package registry fetches the content of images from registries and their mirrors. It logs in, limits the rate and the number of layers at once, and
// shows progress. All pulls of a node share one Source.
package registry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/manifest/textfile"
)

// DefaultParallel is how many layers are fetched at once by default.
const DefaultParallel = 3

// Config says how a node uses registries. The zero value works.
type Config struct {
	// Credentials is the path of a file like docker's config.json. It is read for each pull and may be missing.
	Credentials string
	// InheritEnv gives credential helpers the whole environment, as docker does. It is for a user's own command.
	InheritEnv bool
	// Logins are those that the cluster gives the node. They count for the registries that Credentials lacks.
	Logins []Login
	// Mirrors are tried before the registry that they mirror, in this order.
	Mirrors []Mirror
	// CA is the path of a PEM file with certificate authorities to trust in addition to those of the system.
	CA string
	// Authorities are further ones, in PEM.
	Authorities []string
	// Parallel is how many layers are fetched at once over all pulls; 0 means DefaultParallel.
	Parallel int
	// Rate limits the bytes per second over all pulls; 0 means no limit. It does not apply to other nodes, and neither does Window.
	Rate   int64
	Window Window
	// Link is the way to registries, with Rate and Window. Default: a new one.
	Link *Link
	// Peers returns other nodes that have an image, by its full name or digest. It may be nil.
	Peers func(ctx context.Context, image string) []Peer
	// Elsewhere returns what other nodes hear from the registry about a tag, by its full name, or "". It may be nil.
	Elsewhere func(ctx context.Context, image string) string
}

// Source fetches images.
type Source struct {
	// OnReceived, if set, is called with the number of bytes that have come from a registry.
	OnReceived func(bytes int)
	// OnEvent, if set, hears why a pull has downloaded whole layers.
	OnEvent func(host.Event)
	// Local, if set, has images of which parts are not fetched again.
	Local *Local

	config  Config
	trusted *x509.CertPool // with those of config.CA, or nil
	clients atomic.Pointer[clients]
	stall   time.Duration
	board   board
	// patience is how long passing errors may keep a delta away.
	patience time.Duration
}

// stallAfter is how long a registry may send nothing in the middle of a layer.
const stallAfter = time.Minute

// New returns a Source. It reads the certificate authorities now.
func New(c Config) (*Source, error) {
	trusted, err := authorities(c.CA)
	if err != nil {
		return nil, err
	}
	if c.Link == nil {
		c.Link = NewLink(c.Rate, c.Window, nil)
	}
	s := &Source{config: c, trusted: trusted, stall: stallAfter, patience: deltaPatience}
	s.Configure(c)
	return s, nil
}

// authorities returns those of the system with those in a file, or nil for those of the system alone.
func authorities(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read certificate authorities: %w", err)
	}
	text, _ := textfile.Decode(data) // other text may stand between the PEM blocks
	pool, ok := dial.Roots(text)
	if ok {
		return pool, nil
	}
	all, err := x509.ParseCertificates(data) // in DER, as Windows exports them
	if err != nil || len(all) == 0 {
		return nil, fmt.Errorf("read certificate authorities: %s has no certificate in PEM or DER form", file)
	}
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool, nil
}

func (s *Source) transport(trusted *x509.CertPool, patience time.Duration, closed func() []netip.Prefix) *screen {
	return &screen{
		base: &http.Transport{
			Proxy: dial.ProxyForRequest, TLSClientConfig: &tls.Config{RootCAs: trusted},
			TLSHandshakeTimeout: min(patience, 10*time.Second), ResponseHeaderTimeout: patience,
			MaxIdleConns: 10, IdleConnTimeout: 30 * time.Second, ExpectContinueTimeout: 5 * time.Second,
		},
		dial:   net.Dialer{Timeout: patience, KeepAlive: 30 * time.Second, Control: s.setBuffer},
		closed: closed, servers: map[url.URL]*http.Client{},
	}
}

// setBuffer keeps the kernel from receiving much more than the rate allows before it is read.
func (s *Source) setBuffer(_, _ string, c syscall.RawConn) error {
	rate := s.config.Link.limits.Load().rate
	if rate == 0 {
		return nil
	}
	size := int(min(max(rate/8, 16<<10), 1<<20))
	return c.Control(func(fd uintptr) { setReceiveBuffer(fd, size) })
}

// Close closes idle connections.
func (s *Source) Close() { s.clients.Load().closeIdle() }

// Resolver resolves names and fetches content, with the current credentials.
func (s *Source) Resolver() remotes.Resolver { return s.ResolverWith(TaskCredentials{}) }

// ResolverWith is Resolver with the credentials of a task, which come before those of the node.
func (s *Source) ResolverWith(logins TaskCredentials) remotes.Resolver { return s.resolverWith(logins) }

func (s *Source) resolverWith(logins TaskCredentials) *resolver {
	c := s.clients.Load()
	own, others := s.newAuthorizer(c.direct, logins), s.newAuthorizer(c.mirrored, logins)
	return &resolver{source: s, authorizer: own, forMirrors: others,
		outside: func(name string) ([]docker.RegistryHost, error) { return c.hosts(name, own, others) }}
}

// Resolve returns what a tag, by its full name, means in its registry now.
func (s *Source) Resolve(ctx context.Context, name string, logins TaskCredentials) (string, error) {
	_, target, err := s.resolverWith(logins).resolveOutside(ctx, name)
	if err == nil && !images.IsIndexType(target.MediaType) && !images.IsManifestType(target.MediaType) {
		err = fmt.Errorf("unexpected media type %s: a proxy or captive portal answered instead of the registry", target.MediaType)
	}
	if err != nil {
		return "", err
	}
	return target.Digest.String(), nil
}

// ResolveElsewhere is Resolve by other nodes. It returns "" if none of them gets an answer.
func (s *Source) ResolveElsewhere(ctx context.Context, name string) string {
	if s.config.Elsewhere == nil {
		return ""
	}
	return s.config.Elsewhere(ctx, name)
}

// hosts returns the servers to try for a registry: its mirrors, then itself. They use HTTPS, unless the registry is on this machine or a mirror's URL
// says otherwise.
func (c *clients) hosts(name string, own, others docker.Authorizer) ([]docker.RegistryHost, error) {
	var all []docker.RegistryHost
	for _, m := range c.mirrors {
		if m.Registry == registryOf(name) {
			all = append(all, docker.RegistryHost{Client: c.mirrored, Authorizer: others, Scheme: m.URL.Scheme, Host: m.URL.Host,
				Path: m.apiPath(), Capabilities: docker.HostCapabilityPull | docker.HostCapabilityResolve})
		}
	}
	itself, err := docker.ConfigureDefaultRegistries(docker.WithClient(c.direct), docker.WithAuthorizer(own),
		docker.WithPlainHTTP(docker.MatchLocalhost))(name)
	return append(all, itself...), err
}

// ErrNoAnswer means that a registry has not answered at all, as when packets are dropped on the way.
var ErrNoAnswer = errors.New("the registry does not answer")

// resolvePatience is how long a registry may take to resolve a name, and mirrorPatience how long each step with a mirror may take. Content may take
// as long as it needs.
const (
	resolvePatience = 15 * time.Second
	mirrorPatience  = 5 * time.Second
)
