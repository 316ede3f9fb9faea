package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// SocketName is the name of the API's socket in the run directory.
const SocketName = "warren.sock"

// SocketGroup is the group that may use the API. Where there is none, only root may.
const SocketGroup = "warren"

// maxSocketPath is the longest path that Linux allows for a socket.
const maxSocketPath = 107

// ErrInUse means that another warren uses the run directory.
var ErrInUse = errors.New("another warren is running with this run directory")

// ListenUnix listens on the socket RUNDIR/warren.sock. It replaces one that a killed warren left, and returns ErrInUse if a warren is running.
func ListenUnix(runDir string) (net.Listener, error) {
	l, err := listenUnix(runDir, SocketGroup)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", filepath.Join(runDir, SocketName), err)
	}
	return l, nil
}

func listenUnix(runDir, group string) (net.Listener, error) {
	path := filepath.Join(runDir, SocketName)
	if n := len(path); n > maxSocketPath {
		return nil, fmt.Errorf("the path has %d bytes, and a socket may have at most %d; choose a shorter run directory", n, maxSocketPath)
	}
	if err := os.MkdirAll(runDir, 0o755); err != nil {
		return nil, err
	}
	lock, err := lockSocket(path)
	if err != nil {
		return nil, err
	}
	l, err := bind(path, group)
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	return &socket{UnixListener: l, path: path, lock: lock}, nil
}

// lockSocket takes a lock that the kernel releases however a process ends: whoever holds it knows that an existing socket file is unused. To find
// that out by connecting would race with a warren that is just starting.
func lockSocket(path string) (*os.File, error) {
	f, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return f, nil
	}
	_ = f.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, ErrInUse
	}
	return nil, err
}

// bind makes the socket in a private directory and moves it into place once its permissions are right. So nobody can connect earlier, and there is
// always a socket file.
func bind(path, group string) (*net.UnixListener, error) {
	private := filepath.Join(filepath.Dir(path), ".sock")
	if err := os.RemoveAll(private); err != nil {
		return nil, err
	}
	if err := os.Mkdir(private, 0o700); err != nil {
		return nil, err
	}
	defer os.RemoveAll(private)
	draft := filepath.Join(private, "s")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: draft, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	if err = protect(draft, group); err == nil {
		err = os.Rename(draft, path)
	}
	if err != nil {
		_ = l.Close()
		return nil, err
	}
	return l, nil
}

// protect lets only the owner use the socket, and the group if it exists.
func protect(path, group string) error {
	g, err := user.LookupGroup(group)
	if err != nil {
		return os.Chmod(path, 0o600)
	}
	gid, err := strconv.Atoi(g.Gid)
	if err != nil {
		return fmt.Errorf("group %s has the id %q", group, g.Gid)
	}
	if err := os.Chown(path, -1, gid); errors.Is(err, fs.ErrPermission) {
		return os.Chmod(path, 0o600) // not root and not a member: this node serves its own user only
	} else if err != nil {
		return err
	}
	return os.Chmod(path, 0o660)
}

// socket is the listener with its file and lock.
type socket struct {
	*net.UnixListener
	path     string
	lock     *os.File
	detached atomic.Bool
	once     sync.Once
}

// Addr implements net.Listener with the present path of the socket.
func (s *socket) Addr() net.Addr { return &net.UnixAddr{Name: s.path, Net: "unix"} }

// Close implements net.Listener. It removes the file while it holds the lock, so that it cannot remove a successor's.
func (s *socket) Close() error {
	err := net.ErrClosed
	s.once.Do(func() {
		err = s.UnixListener.Close()
		if !s.detached.Load() {
			_ = os.Remove(s.path)
		}
		_ = s.lock.Close()
	})
	return err
}

// Detach keeps a socket of ListenUnix open for the process that replaces this one, which gets the file and calls AttachUnix. Clients that connect
// meanwhile wait for it.
func Detach(l net.Listener) (*os.File, error) {
	s, ok := l.(*socket)
	if !ok {
		return nil, fmt.Errorf("%s was not created by ListenUnix", l.Addr())
	}
	f, err := s.File()
	if err == nil {
		s.detached.Store(true)
	}
	return f, err
}

// AttachUnix continues with a socket that another process has detached.
func AttachUnix(runDir string, left *os.File) (net.Listener, error) {
	defer left.Close() // net has a copy
	path := filepath.Join(runDir, SocketName)
	if _, err := os.Lstat(path); err != nil {
		return nil, err
	}
	lock, err := lockSocket(path)
	if err != nil {
		return nil, err
	}
	l, err := net.FileListener(left)
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	u, ok := l.(*net.UnixListener)
	if !ok {
		return nil, errors.Join(fmt.Errorf("%s is not a unix socket", l.Addr()), l.Close(), lock.Close())
	}
	return &socket{UnixListener: u, path: path, lock: lock}, nil
}

// ListenTLS listens on HOST:PORT for gRPC and HTTP. The configuration decides what it requires of clients.
func ListenTLS(address string, c *tls.Config) (net.Listener, error) {
	if c == nil {
		return nil, fmt.Errorf("listen on %s: no certificate was given, and the API is never served in plain text", address)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err // names the address already
	}
	return withTLS(l, c), nil
}

func withTLS(l net.Listener, c *tls.Config) net.Listener {
	c = c.Clone()
	c.MinVersion = tls.VersionTLS13
	c.NextProtos = []string{"h2", "http/1.1"}
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if h, ok := hello.Conn.(*helloConn); ok {
			h.http1 = slices.Contains(hello.SupportedProtos, "http/1.1")
			tcp, isTCP := h.Conn.(*net.TCPConn)
			if isTCP && slices.Equal(hello.SupportedProtos, []string{"h2"}) { // gRPC has pings, and keepalives beside them cost bytes on an idle link
				_ = tcp.SetKeepAlive(false)
			}
		}
		return nil, nil // uses the configuration above
	}
	return tls.NewListener(helloListener{l, c.VerifyConnection}, c)
}

// helloConn is the connection below TLS. It remembers whether the client offered HTTP/1.1: curl, browsers and Prometheus do besides HTTP/2, while
// clients of gRPC offer only HTTP/2.
type helloConn struct {
	net.Conn
	http1  bool
	verify func(tls.ConnectionState) error // checks the certificate of a client
}

// NetConn returns the connection below, as that of tls.Conn does.
func (h *helloConn) NetConn() net.Conn { return h.Conn }

// SyscallConn implements syscall.Conn, with which the store tunes the sockets of its peers.
func (h *helloConn) SyscallConn() (syscall.RawConn, error) {
	if c, ok := h.Conn.(syscall.Conn); ok {
		return c.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

type helloListener struct {
	net.Listener
	verify func(tls.ConnectionState) error
}

// Accept implements net.Listener.
func (l helloListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &helloConn{Conn: c, verify: l.verify}, nil
}

// speaksHTTP reports whether the client of a TLS connection that speaks HTTP/2 may send other requests than gRPC's.
func speaksHTTP(c *tls.Conn) bool {
	h, ok := c.NetConn().(*helloConn)
	return ok && h.http1
}
