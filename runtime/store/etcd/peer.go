package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
)

const (
	// PeerOrganization is the organization in the certificates of managers.
	PeerOrganization = v1.RolePrefix + string(v1.RoleManager)
	// ServerName is a DNS name in the certificate of each manager. Members require it, so that no other certificate of the authority is
	// accepted as a manager's, and a new address needs no new certificate.
	ServerName = v1.ManagerName
	// tcpUserTimeout is when a connection ends on which the other side acknowledges nothing.
	tcpUserTimeout = 3 * time.Second
	// peerTimeout is how long another member may take to answer a call.
	peerTimeout = 700 * time.Millisecond
)

// clusterHeader has the ID of the raft cluster that etcd believes to be in. A recovered store is a new cluster, with the same authority.
const clusterHeader = "X-Etcd-Cluster-ID"

// faultHeader says why a member that runs does not take part.
const faultHeader = "Warren-Fault"

// PeerConfig is how this member and the others reach each other. The zero value is for a single member: it has no address, and nobody can
// join it.
type PeerConfig struct {
	// Advertise is the HOST:PORT at which the others reach the server with Server.Handler. It may change between two starts: the others are
	// told.
	Advertise string
	// Cert, Key and CA are PEM files. Cert has the organization PeerOrganization, the node's name as its common name, and the DNS name
	// ServerName, for use as a server and as a client. Cert and Key are read for each connection, CA at the start.
	Cert, Key, CA string
	// Admit, if set, fails for the HOST:PORT of a member with which no message may be exchanged. It is called for each
	// request, from before Start returns.
	Admit func(ctx context.Context, address string) error
}

func (p PeerConfig) enabled() bool { return p.Advertise != "" }

func (p PeerConfig) url() string { return "https://" + p.Advertise }

// validate finds errors that etcd would not report, or only when the first connection fails.
func (p PeerConfig) validate() error {
	if !p.enabled() {
		return nil
	}
	host, port, err := net.SplitHostPort(p.Advertise)
	if err != nil || host == "" || port == "" || port == "0" {
		return fmt.Errorf("advertise %q: want HOST:PORT", p.Advertise)
	}
	pair, err := tls.LoadX509KeyPair(p.Cert, p.Key)
	if err != nil {
		return fmt.Errorf("certificate for the other managers: %w", err)
	}
	if err := checkManagerCert(pair.Leaf); err != nil {
		return fmt.Errorf("certificate %s: %w", p.Cert, err)
	}
	_, err = p.caPool()
	return err
}

func (p PeerConfig) caPool() (*x509.CertPool, error) {
	data, err := os.ReadFile(p.CA)
	if err != nil {
		return nil, fmt.Errorf("authority of the other managers: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(data) {
		return nil, fmt.Errorf("authority of the other managers: %s holds no certificate", p.CA)
	}
	return pool, nil
}

// tlsInfo returns the same in etcd's types.
func (p PeerConfig) tlsInfo() (transport.TLSInfo, types.URLs, error) {
	urls, err := types.NewURLs([]string{p.url()})
	return transport.TLSInfo{CertFile: p.Cert, KeyFile: p.Key, TrustedCAFile: p.CA, ServerName: ServerName,
		ClientCertAuth: true, MinVersion: tls.VersionTLS13}, urls, err
}

// httpClient returns the client for this package's own calls to other members. It keeps no connections and uses no proxy.
func (p PeerConfig) httpClient() (*http.Client, error) {
	pool, err := p.caPool()
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: pool, ServerName: ServerName,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := tls.LoadX509KeyPair(p.Cert, p.Key)
			return &pair, err
		}}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true,
		DialContext: (&net.Dialer{Timeout: peerTimeout}).DialContext}}, nil
}

// checkManagerCert fails if a certificate is not a manager's.
func checkManagerCert(cert *x509.Certificate) error {
	if !slices.Contains(cert.Subject.Organization, PeerOrganization) {
		return fmt.Errorf("%q is not a manager: its certificate lacks the organization %s", cert.Subject.CommonName, PeerOrganization)
	}
	return nil
}

// IsPeerRequest reports whether a request is for Server.Handler, by its path. Such requests are HTTP/1.1.
func IsPeerRequest(r *http.Request) bool {
	first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	return slices.Contains([]string{"raft", "members", "version", "downgrade", "tidy"}, first)
}

// ConnContext is for the http.Server that serves Handler. It ends dead connections after seconds instead of a quarter of an hour, so that a
// member that was cut off is heard again as soon as the network is back.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	setUserTimeout(c, tcpUserTimeout)
	return ctx
}

// setUserTimeout ends a connection on which the other side acknowledges nothing for so long.
func setUserTimeout(c net.Conn, limit time.Duration) {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if t, ok := c.(syscall.Conn); ok {
		if raw, err := t.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
			})
		}
	}
}

// peerHandler answers the other members.
type peerHandler struct {
	*instance
	inner   http.Handler
	peers   *peers
	ready   <-chan struct{} // closed when this member knows the others
	refused sync.Map        // reasons that were logged
}

func newPeerHandler(i *instance, m *maintenance, ready <-chan struct{}) *peerHandler {
	inner := http.NewServeMux()
	inner.Handle("/", etcdhttp.NewPeerHandler(i.zapLogger(), i.server))
	inner.HandleFunc("POST /tidy", m.serveDefrag)
	return &peerHandler{instance: i, inner: inner, peers: m.peers, ready: ready}
}

// ServeHTTP implements http.Handler.
func (h *peerHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h.checkRunning(); err != nil { // the database is closed
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if err := h.authorize(r); err != nil {
		h.logRefused(r, err)
		rejectPeer(w, err)
		return
	}
	if cause := context.Cause(h.disk.untilStalled()); cause != nil { // it must not count towards a majority
		w.Header().Set(faultHeader, cause.Error())
		http.Error(w, cause.Error(), http.StatusServiceUnavailable)
		return
	}
	if err := h.peers.admitCaller(r); err != nil { // etcd would take Forbidden for a removal
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if h.startIndex != 0 {
		w.Header().Set(startHeader, fmt.Sprint(h.server.Term(), h.startIndex))
	}
	h.inner.ServeHTTP(w, r)
}

// authorize accepts members. One that has just started does not know them yet, and accepts all managers.
func (h *peerHandler) authorize(r *http.Request) error {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return errors.New("no certificate")
	}
	cert := r.TLS.VerifiedChains[0][0]
	if err := checkManagerCert(cert); err != nil {
		return err
	}
	if !chans.IsClosed(h.ready) {
		return nil
	}
	for _, m := range h.server.Cluster().Members() {
		if m.Name == cert.Subject.CommonName {
			return nil
		}
	}
	// A manager that is not a member, but takes this one for a member, has the store from before a recovery. The reverse does not happen: a
	// recovered store begins with one member, and those that join it have left the old store.
	if from := r.Header.Get(clusterHeader); from != "" && from != h.clusterID() {
		if h.config.Unasked {
			return fmt.Errorf("%q: %w", cert.Subject.CommonName, errOtherStore)
		}
		return fmt.Errorf("%q: %w", cert.Subject.CommonName, ErrRecovered)
	}
	return fmt.Errorf("%q is not a member of this cluster", cert.Subject.CommonName)
}

// logRefused logs each reason once for each host.
func (h *peerHandler) logRefused(r *http.Request, err error) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	if _, told := h.refused.LoadOrStore(host+err.Error(), true); !told {
		h.log.Info("Refused a call that only managers can make", "from", host, "path", r.URL.Path, "reason", err.Error())
	}
}

// errOtherStore refuses a member of an earlier store, and leaves it running.
var errOtherStore = errors.New("this manager was restored from a backup, and has another store")

// otherStoreStatus is the answer for errOtherStore. etcd would take Forbidden for a removal.
const otherStoreStatus = http.StatusConflict

// rejectPeer answers a refused call. etcd obeys the status Gone from a server that sends its version: its member ends, even if it is one of
// a majority.
func rejectPeer(w http.ResponseWriter, refusal error) {
	status := http.StatusForbidden
	if errors.Is(refusal, errOtherStore) {
		status = otherStoreStatus
	}
	if errors.Is(refusal, ErrRecovered) {
		status = http.StatusGone
		w.Header().Set("X-Server-Version", version.Version)
	}
	http.Error(w, refusal.Error(), status)
}
