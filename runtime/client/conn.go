// Package client connects to other nodes. It has the store over Warren's API, failover between managers, and all else that a node offers: logs,
// commands, images, volumes.
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/dial"
)

// Options of a connection. The zero value is right for the node's own socket.
type Options struct {
	// TLS is required for other machines.
	TLS *tls.Config
	// Credential, if set, is sent with each call as a bearer token. It needs TLS, such as that of pki.ProgramToken.
	Credential string
	// Kinds are those that the program knows, by default v1.Kinds. Objects of other kinds are left out.
	Kinds meta.Kinds
	// Stale, if not nil, is called for answers that may be outdated.
	Stale func(text string)
	// Machine is sent with each call, to tell apart nodes with copies of one disk.
	Machine string
	// PingAfter is how long another machine may be silent before it is asked whether it is there; 0 means DefaultPingAfter.
	PingAfter time.Duration
	// Dial replaces how connections are opened. By default another machine is reached directly or, if that fails, through HTTPS_PROXY.
	Dial func(ctx context.Context) (net.Conn, error)
	// DialVolume does so for connections beside the calls. If only Dial is set, there are none.
	DialVolume func(ctx context.Context) (net.Conn, error)
	// AnyRelease lets calls through to a node that is too old. Otherwise they fail with ErrTooOld.
	AnyRelease bool

	relayed bool // see Through
}

// DefaultPingAfter is the default of Options.PingAfter.
const DefaultPingAfter = 20 * time.Second

// transport carries calls over one connection, or several.
type transport interface {
	grpc.ClientConnInterface
	io.Closer
}

// Conn is a connection to a node's API. It connects on first use, and again after the connection was lost.
type Conn struct {
	Host       Host
	Membership Membership
	Volumes    Volumes

	target       string
	kinds        meta.Kinds
	transport    transport
	isService    bool             // see InCluster
	alternatives int              // to which calls may fail over
	api          rpc.WarrenClient // with the errors of gRPC, by which the store decides what to repeat
	// dialError is why the last attempt to connect failed, nil if it did not.
	dialError atomic.Pointer[error]
	// handshakeResult is that of the last TLS handshake, nil before the first.
	handshakeResult atomic.Pointer[error]
	stale           func(string)
	// isRecent is set once the node on the present connection has shown that it is not too old.
	isRecent atomic.Bool
	// unhurried is what a worker's watch has last said in rpc.WatchResponse. hurry has a value when that has ended.
	unhurried atomic.Bool
	hurry     chan struct{}
}

// over returns the store whose calls a transport carries.
func (c *Conn) over(t transport) *Store {
	c.transport, c.api = t, rpc.NewWarrenClient(t)
	c.Host, c.Membership = Host{c, rpc.NewWarrenClient(c)}, Membership{c, rpc.NewMembershipClient(c)}
	c.Volumes.conn, c.Volumes.api = c, rpc.NewMovesClient(t)
	c.hurry = make(chan struct{}, 1)
	return &Store{Conn: c}
}

func (c *Conn) setUnhurried(is bool) {
	if was := c.unhurried.Swap(is); was && !is {
		chans.Notify(c.hurry)
	}
}

// connectParams retry soon: a warren that restarts is back within a second or two.
var connectParams = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
	MinConnectTimeout: 5 * time.Second,
}

// Dial returns a store behind unix:///PATH or HOST:PORT. It does not wait for the connection: the first call does.
func Dial(target string, o Options) (*Store, error) {
	network, address, err := parse(target, o)
	if err != nil {
		return nil, fmt.Errorf("server %q: %w", target, err)
	}
	c := &Conn{target: target, kinds: o.Kinds, stale: o.Stale, Volumes: Volumes{machine: o.Machine}}
	if c.kinds == nil {
		c.kinds = v1.Kinds
	}
	connect := o.Dial
	switch {
	case connect != nil:
	case network == "unix":
		connect = func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, network, address) }
	default:
		connect = func(ctx context.Context) (net.Conn, error) { return dial.FromEnvironment().Dial(ctx, address) }
	}
	c.Volumes.dial = o.volumeDialer(connect, address)
	t, err := grpc.NewClient("passthrough:///"+address, append(c.options(network, connect, o), o.machineOption()...)...)
	if err != nil {
		return nil, fmt.Errorf("server %q: %w", target, err)
	}
	return c.over(t), nil
}

func (o Options) machineOption() []grpc.DialOption {
	if o.Machine == "" {
		return nil
	}
	return []grpc.DialOption{grpc.WithPerRPCCredentials(machine(o.Machine))}
}

// machine is added to the metadata of calls.
type machine string

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (m machine) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{rpc.MachineHeader: string(m)}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials: it is not secret.
func (machine) RequireTransportSecurity() bool { return false }

// bearer is the credential of a program.
type bearer string

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (bearer) RequireTransportSecurity() bool { return true }

func (c *Conn) options(network string, dial func(context.Context) (net.Conn, error), o Options) []grpc.DialOption {
	remember := func(ctx context.Context, _ string) (net.Conn, error) {
		c.isRecent.Store(false)
		conn, err := dial(ctx)
		if err != nil {
			c.dialError.Store(&err)
			return nil, err
		}
		c.dialError.Store(nil)
		return conn, nil
	}
	params := connectParams
	if o.relayed { // longer than the relay waits for a site, so that its explanation arrives
		params.MinConnectTimeout = 20 * time.Second
	}
	opts := []grpc.DialOption{
		grpc.WithContextDialer(remember),
		grpc.WithConnectParams(params),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(rpc.MaxMessage), grpc.MaxCallSendMsgSize(rpc.MaxMessage)),
		grpc.WithDisableServiceConfig(),
		grpc.WithWriteBufferSize(rpc.WriteBuffer),
		grpc.WithStaticStreamWindowSize(rpc.ClientWindow),
		grpc.WithStaticConnWindowSize(rpc.ClientWindow),
	}
	opts = append(opts, c.releaseOptions(o)...)
	if network == "unix" {
		opts = append(opts, grpc.WithAuthority("localhost"))
	} else { // a machine that disappeared sends nothing
		opts = append(opts, grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: cmp.Or(o.PingAfter, DefaultPingAfter), Timeout: 10 * time.Second}))
	}
	if o.TLS == nil {
		return append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}
	if o.Credential != "" {
		opts = append(opts, grpc.WithPerRPCCredentials(bearer(o.Credential)))
	}
	return append(opts, grpc.WithTransportCredentials(recordingTLS{credentials.NewTLS(o.TLS), &c.handshakeResult}))
}

// parse returns what to connect to. Without TLS, nothing leaves this machine.
func parse(target string, o Options) (network, address string, err error) {
	if path, ok := strings.CutPrefix(target, "unix://"); ok {
		if !strings.HasPrefix(path, "/") {
			return "", "", fmt.Errorf("a socket address has the form unix:///PATH")
		}
		return "unix", path, nil
	}
	if path, ok := strings.CutPrefix(target, "unix:"); ok || strings.HasPrefix(target, "/") {
		return "", "", fmt.Errorf("a socket address has the form unix://%s", path)
	}
	host, _, err := net.SplitHostPort(target)
	if err != nil || host == "" {
		return "", "", fmt.Errorf("write unix:///PATH or HOST:PORT")
	}
	ip := net.ParseIP(host)
	if o.TLS == nil && o.Dial == nil && host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return "", "", fmt.Errorf("a connection to another machine needs a certificate")
	}
	return "tcp", target, nil
}

// Close closes the connection and ends all calls on it.
func (c *Conn) Close() error { return c.transport.Close() }

// Target returns the target that was given to Dial.
func (c *Conn) Target() string { return c.target }

// tunnelPings come a little sooner than those of a server. One of them then serves both the server in the tunnel and the one that carries it,
// which would each send their own.
var tunnelPings = keepalive.ClientParameters{Time: 55 * time.Second, Timeout: time.Minute, PermitWithoutStream: true}

// NewFromConn returns the API at the other end of an open connection. It works as long as the connection does.
func NewFromConn(name string, conn net.Conn) (*Store, error) {
	c := &Conn{target: name, kinds: v1.Kinds}
	var once sync.Once
	dial := func(context.Context) (net.Conn, error) {
		err := fmt.Errorf("the connection to %s was closed: %w", name, ErrUnavailable)
		once.Do(func() { err = nil })
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
	t, err := grpc.NewClient("passthrough:///"+name, append(c.options("unix", dial, Options{AnyRelease: true}), grpc.WithIdleTimeout(0), grpc.WithKeepaliveParams(tunnelPings))...)
	if err != nil {
		return nil, err
	}
	return c.over(t), nil
}
