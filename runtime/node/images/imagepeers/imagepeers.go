// Package imagepeers passes images from node to node through the mesh: what one has, the others need not fetch from a registry, and an image that was
// imported on one node runs on all. Nodes speak the protocol of registries, read-only, and prove to each other that they belong to the cluster.
//
// While nobody has an image, one node fetches it from the registry, and the others get each layer while it comes there.
//
// A manager tells a node who has an image, and gives it a permit to show there, since only managers know which images a worker may have.
package imagepeers

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/pki"
)

// Port is the TCP port of each node in the mesh.
const Port = host.ImagePort

// Headers of a request: the permit, and the image that it is for.
const (
	permitHeader = "Warren-Permit"
	imageHeader  = "Warren-Image"
)

const (
	// dialTimeout bounds the wait for one node, so that there is time for another and for the registry.
	dialTimeout = 2 * time.Second
	// holdTimeout is how long a request waits for content that the other node is fetching itself. Then it is repeated, so that a node that hangs is
	// told from a slow registry.
	holdTimeout = 20 * time.Second
	// listenAgain is how long the port may be taken, or the keys missing, before the next look.
	listenAgain = 5 * time.Second
	// idleTimeout is how long a connection is kept for the next request.
	idleTimeout = 5 * time.Second
	// silence is how long another node may send nothing. If it has lost its power, nothing else tells.
	silence = idleTimeout + holdTimeout + 5*time.Second
)

// Peers is this node's part.
type Peers struct {
	KeysDir string
	// Locate asks a manager which nodes have an image.
	Locate func(ctx context.Context, image string) (*rpc.LocateImageResponse, error)
	// Images returns the images of this node.
	Images func() (host.ImageReader, error)
	// IssueKeys, if set, is called before the keys are used. It creates or renews them where nothing else does.
	IssueKeys func() error
	// CheckNode, if set, fails for the certificate of a node that was removed. Both ends of a connection call it.
	CheckNode func(*x509.Certificate) error
	// Relay, if set, connects to the image server of a node through a manager. The connection needs no deadlines.
	Relay   func(ctx context.Context, node string) (net.Conn, error)
	OnEvent func(host.Event) // needed with Relay
	Log     logr.Logger
	// OnStandby, if set, serves a connection of DialStandby from another node until it ends.
	OnStandby func(node string, conn net.Conn)

	keysMu  sync.Mutex
	node    *pki.Node // once there are keys
	clients clients

	relayed sync.Map // the names of nodes about which there was an event

	mu     sync.Mutex
	at     netip.Addr
	server *http.Server
	again  *time.Timer // tries again to listen
	closed bool
}

// clients reach other nodes in the mesh, by address, and through a manager, by name.
type clients struct{ direct, relayed *http.Client }

// keys returns the keys of this node, which a new manager gets late, and clients that use them.
func (p *Peers) keys() (*pki.Node, clients, error) {
	p.keysMu.Lock()
	defer p.keysMu.Unlock()
	if p.IssueKeys != nil {
		if err := p.IssueKeys(); err != nil {
			return nil, clients{}, err
		}
	}
	if p.node != nil {
		return p.node, p.clients, nil
	}
	node, err := pki.OpenNode(p.KeysDir)
	if err != nil {
		return nil, clients{}, err
	}
	p.node, p.clients = node, clients{newClient(p.peerTLS(node), dialMesh, dialTimeout), newClient(p.peerTLS(node), p.dialRelayed, relayTimeout)}
	return p.node, p.clients, nil
}

// peerTLS is the configuration of every connection with another node.
func (p *Peers) peerTLS(node *pki.Node) *tls.Config {
	config := node.PeerTLS()
	verify := config.VerifyConnection
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verify(s); err != nil || p.CheckNode == nil {
			return err
		}
		return p.CheckNode(s.PeerCertificates[0])
	}
	return config
}

func dialMesh(ctx context.Context, address string) (net.Conn, error) {
	c, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", registry.ErrPeerUnreachable, err)
	}
	return c, nil
}

func newClient(config *tls.Config, dial func(ctx context.Context, address string) (net.Conn, error), handshake time.Duration) *http.Client {
	return &http.Client{Transport: patient{&http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			c, err := dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return newConn(c), nil
		},
		TLSClientConfig: config, TLSHandshakeTimeout: handshake, IdleConnTimeout: idleTimeout, DisableCompression: true,
	}}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// conn is a connection on which the other node may not be silent for long. TLS reads 16 KiB at a time; it gets them from a buffer, since fewer and larger
// reads from the kernel make a transfer faster.
type conn struct {
	net.Conn
	buffer *bufio.Reader
}

const receiveBuffer = 256 << 10

func newConn(c net.Conn) conn { return conn{c, bufio.NewReaderSize(impatient{c}, receiveBuffer)} }

// Read implements io.Reader.
func (c conn) Read(p []byte) (int, error) { return c.buffer.Read(p) }

// impatient reads from a connection until nothing has come for too long.
type impatient struct{ net.Conn }

// Read implements io.Reader.
func (c impatient) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(silence)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// patient repeats requests for content that the other node is still fetching.
type patient struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (p patient) RoundTrip(r *http.Request) (*http.Response, error) {
	for {
		answer, err := p.Transport.RoundTrip(r)
		if err != nil && r.Context().Err() == nil {
			err = finalError{err}
		}
		if err != nil {
			return nil, err
		}
		if err := decompress(answer); err != nil {
			_ = answer.Body.Close()
			return nil, err
		}
		if answer.StatusCode != http.StatusServiceUnavailable || answer.Header.Get("Retry-After") == "" {
			return answer, nil
		}
		_ = answer.Body.Close()
	}
}

// finalError hides that an error is a timeout: containerd would repeat the request four times, while others can be asked.
type finalError struct{ error }

// Is supports errors.Is.
func (e finalError) Is(target error) bool {
	return target == registry.ErrPeerUnreachable && errors.Is(e.error, target) //nolint:errorlint // target is compared, not an error that happened
}

type sourceKey struct{}

// WithSource returns a context in which Find returns what a manager has said already.
func WithSource(ctx context.Context, from host.ImageSource) context.Context {
	if from.Image == "" {
		return ctx
	}
	return context.WithValue(ctx, sourceKey{}, from)
}

// Find returns nodes that have an image, for registry.Config.
func (p *Peers) Find(ctx context.Context, image string) (all []registry.Peer) {
	_, clients, err := p.keys()
	if err != nil {
		return nil
	}
	from, told := ctx.Value(sourceKey{}).(host.ImageSource)
	if !told {
		found, err := p.Locate(ctx, image)
		if err != nil {
			p.Log.V(1).Info("cannot find out which nodes have an image", "image", image, "cause", err.Error())
			return nil
		}
		from = found.Source(image)
	}
	for _, route := range from.Peers {
		peer := registry.Peer{ImagePeer: route, Client: clients.direct, Header: http.Header{permitHeader: {from.Permit}, imageHeader: {from.Image}}}
		if route.Compress {
			peer.Header.Set(compressHeader, "zstd")
		}
		switch {
		case route.Address != "":
		case p.Relay == nil:
			continue
		default:
			peer.Address, peer.Client = net.JoinHostPort(route.Node, strconv.Itoa(Port)), clients.relayed
		}
		all = append(all, peer)
	}
	return all
}

// Serve answers other nodes at an address in the mesh, and no longer at the last one.
func (p *Peers) Serve(at netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.at == at && p.server != nil {
		return
	}
	p.stop()
	p.at = at
	p.listen()
}

// listen serves at the current address, as soon as that is possible.
func (p *Peers) listen() {
	node, _, err := p.keys()
	var l net.Listener
	if err == nil {
		l, err = net.Listen("tcp", netip.AddrPortFrom(p.at, Port).String())
	}
	if err != nil {
		if p.again == nil {
			p.Log.Error(err, "other nodes cannot get images from this one yet")
		}
		at := p.at
		p.again = time.AfterFunc(listenAgain, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			if !p.closed && p.at == at && p.server == nil {
				p.listen()
			}
		})
		return
	}
	p.server = p.newServer(node)
	p.acceptStandbys(p.server)
	server := p.server
	go func() { _ = server.ServeTLS(l, "", "") }()
}

func (p *Peers) newServer(node *pki.Node) *http.Server {
	return &http.Server{Handler: p, TLSConfig: p.peerTLS(node), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: log.New(io.Discard, "", 0)}
}

func (p *Peers) stop() {
	if p.again != nil {
		p.again.Stop()
		p.again = nil
	}
	if p.server != nil {
		_ = p.server.Close()
		p.server = nil
	}
}

// Close ends all transfers.
func (p *Peers) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stop()
	p.closed = true
}

// ServeHTTP answers like a registry that has only the image that the permit is for.
func (p *Peers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code, err := p.serve(w, r)
	if err != nil {
		p.Log.V(1).Info("another node requested an image that is not available here", "address", r.RemoteAddr, "path", r.URL.Path, "cause", err.Error())
		w.WriteHeader(code)
	}
}

func (p *Peers) serve(w http.ResponseWriter, r *http.Request) (int, error) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return http.StatusMethodNotAllowed, errors.New("other nodes have read-only access")
	}
	node, _, err := p.keys()
	if err != nil {
		return http.StatusServiceUnavailable, err
	}
	image := r.Header.Get(imageHeader)
	if err := node.CheckPermit(r.Header.Get(permitHeader), r.TLS.PeerCertificates[0].Subject.CommonName, image); err != nil {
		return http.StatusForbidden, err
	}
	part := r.URL.Path[strings.LastIndexByte(r.URL.Path, '/')+1:] // of /v2/NAME/{manifests,blobs}/PART
	if !strings.HasPrefix(part, "sha256:") {
		part = "" // the tag
	}
	images, err := p.Images()
	if err != nil {
		return http.StatusServiceUnavailable, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), holdTimeout)
	defer cancel()
	c, err := images.OpenContent(ctx, image, part, registry.FirstByte(r))
	switch {
	case errors.Is(err, host.ErrArriving):
		w.Header().Set("Retry-After", "0")
		return http.StatusServiceUnavailable, err
	case err != nil:
		return http.StatusNotFound, err
	}
	defer c.Close()
	if isStandIn := part != "" && c.Digest != part; isStandIn && r.Header.Get(registry.StandInHeader) == "" {
		return http.StatusNotFound, errors.New("the layer is here only in another compression")
	}
	w.Header().Set("Content-Type", c.MediaType)
	w.Header().Set("Docker-Content-Digest", c.Digest)
	if r.Method == http.MethodGet && r.Header.Get(compressHeader) == "zstd" && isTar(c) {
		compressed := &compressor{ResponseWriter: w}
		defer compressed.finish()
		w = compressed
	}
	http.ServeContent(w, r, "", time.Time{}, io.NewSectionReader(c, 0, c.Size()))
	return 0, nil
}

func addressIn(mesh netip.Addr) string { return net.JoinHostPort(mesh.String(), strconv.Itoa(Port)) }
