package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path"
	"strings"
	"sync/atomic"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/dial"
)

// sftpServer is a tree on an SFTP server. All calls share one connection, which is made when one needs it.
type sftpServer struct {
	address, user, root string
	login               []ssh.AuthMethod
	hostKeys            hostKeys
	link                *link

	connecting chan struct{} // a lock for which callers can stop waiting
	session    atomic.Pointer[sftpSession]
	closed     atomic.Bool
}

func (l Location) sshAddress() string {
	u := url.URL{Host: l.Host}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "22"))
}

func newSFTP(l Location, o Options) (backend, error) {
	address := l.sshAddress()
	root := l.Path
	if rest, atHome := strings.CutPrefix(root+"/", "/~/"); atHome {
		root = rest
	}
	login, err := loginMethods(o.Credentials)
	return files{&sftpServer{
		address: address, user: l.User, root: path.Clean(root), login: login, link: newLink(o),
		hostKeys: parseHostKeys(o.Credentials.text(KeyKnownHosts), address), connecting: make(chan struct{}, 1),
	}, new(sweeper)}, err
}

func (s *sftpServer) with(ctx context.Context, _ access, do func(context.Context, tree) error) error {
	session, err := s.connect(ctx)
	if err != nil {
		return err
	}
	// Requests cannot be withdrawn. Other calls on this connection are repeated on the next one.
	defer context.AfterFunc(ctx, session.conn.end)()
	return session.explain(do(ctx, session))
}

func (s *sftpServer) connect(ctx context.Context) (*sftpSession, error) {
	if !chans.Send(ctx, s.connecting, struct{}{}) {
		return nil, ctx.Err()
	}
	defer func() { <-s.connecting }()
	if s.closed.Load() {
		return nil, net.ErrClosed
	}
	if session := s.session.Load(); session != nil && session.conn.failure() == nil {
		return session, nil
	}
	dialing, cancel := context.WithTimeout(ctx, s.link.timeout)
	defer cancel()
	tcp, err := dial.FromEnvironment().Dial(dialing, s.address)
	if err != nil {
		return nil, interrupted(err)
	}
	conn := &sshConn{Conn: s.link.metered(tcp)}
	defer context.AfterFunc(ctx, conn.end)()
	client, err := s.start(conn)
	if err != nil {
		conn.end()
		return nil, err
	}
	session := &sftpSession{client: client, conn: conn, root: s.root}
	s.session.Store(session)
	return session, nil
}

// start logs in, and starts the SFTP server.
func (s *sftpServer) start(conn *sshConn) (*sftp.Client, error) {
	dog := &watchdog{conn: conn, timeout: s.link.timeout}
	dog.sending(0)
	client, err := s.logIn(conn)
	if err != nil {
		return nil, err
	}
	channel, requests, err := client.OpenChannel("session", nil)
	if err != nil {
		return nil, interrupted(err)
	}
	go ssh.DiscardRequests(requests)
	go func() { _, _ = io.Copy(io.Discard, channel.Stderr()) }() // unread, it would use up the channel's window
	started, err := channel.SendRequest("subsystem", true, ssh.Marshal(struct{ Name string }{"sftp"}))
	if err != nil {
		return nil, interrupted(err)
	}
	if !started {
		return nil, denied("the server does not offer SFTP to user %s; enable it there", s.user)
	}
	stream := sftpStream{channel, conn, dog}
	c, err := sftp.NewClientPipe(stream, stream, sftp.UseConcurrentWrites(true), sftp.UseFstat(true))
	if err != nil {
		return nil, interrupted(fmt.Errorf("SFTP does not start: %w", err))
	}
	return c, nil
}

func (s *sftpServer) logIn(conn *sshConn) (*ssh.Client, error) {
	var sawKey atomic.Bool
	c, channels, requests, err := ssh.NewClientConn(conn, s.address, &ssh.ClientConfig{
		User: s.user, Auth: s.login, HostKeyAlgorithms: s.hostKeys.algorithms(),
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			sawKey.Store(true)
			return s.hostKeys.check(key)
		},
	})
	linkFailed := errors.As(err, new(net.Error)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	switch {
	case err == nil:
		return ssh.NewClient(c, channels, requests), nil
	case errors.Is(err, ErrDenied):
		return nil, errors.Unwrap(err)
	case linkFailed, !sawKey.Load():
		return nil, interrupted(err)
	}
	// It is not repeated, since servers lock out those who keep trying.
	return nil, denied("the server refuses the login of user %s; check the password or the key", s.user)
}

func (s *sftpServer) Close() error {
	s.closed.Store(true)
	if session := s.session.Load(); session != nil {
		session.conn.end()
	}
	return nil
}

// sshConn remembers why a connection has ended, which the layers above turn into a mere end of file.
type sshConn struct {
	net.Conn
	cause atomic.Pointer[error]
}

var errConnectionLost = errors.New("the connection was lost")

func (c *sshConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.cause.CompareAndSwap(nil, &os.ErrDeadlineExceeded)
	}
	return n, err
}

func (c *sshConn) end() {
	c.cause.CompareAndSwap(nil, &errConnectionLost)
	_ = c.Close()
}

func (c *sshConn) failure() error {
	if cause := c.cause.Load(); cause != nil {
		return *cause
	}
	return nil
}

// sftpStream feeds the watchdog. The bytes of SSH cannot: a server whose disk hangs still sends keepalives.
// It never returns io.EOF, which in SFTP means that a file or a listing is complete.
type sftpStream struct {
	channel  ssh.Channel
	conn     *sshConn
	watchdog *watchdog
}

func (s sftpStream) Read(p []byte) (int, error) {
	n, err := s.channel.Read(p)
	s.watchdog.received(n)
	return n, s.endAfter(err)
}

func (s sftpStream) Write(p []byte) (int, error) {
	s.watchdog.sending(len(p))
	n, err := s.channel.Write(p)
	return n, s.endAfter(err)
}

func (s sftpStream) endAfter(err error) error {
	if err == nil {
		return nil
	}
	s.conn.end()
	return s.conn.failure()
}

func (s sftpStream) Close() error {
	s.conn.end()
	return nil
}

// sftpSession is the tree of a server during one connection.
type sftpSession struct {
	client *sftp.Client
	conn   *sshConn
	root   string
}

func (s *sftpSession) path(name string) string { return path.Join(s.root, name) }

func (s *sftpSession) create(name string) (file, error) {
	f, err := s.client.OpenFile(s.path(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	return sftpFile{f, s}, s.explainWrite(err)
}

func (s *sftpSession) open(name string) (file, error) { return s.client.Open(s.path(name)) }

func (s *sftpSession) readDir(name string) ([]fs.FileInfo, error) {
	return s.client.ReadDir(s.path(name))
}

func (s *sftpSession) mkdirAll(name string) error {
	return s.explainWrite(s.client.MkdirAll(s.path(name)))
}

func (s *sftpSession) rename(from, to string) error {
	from, to = s.path(from), s.path(to)
	rename := s.renameWithoutExtension
	if _, ok := s.client.HasExtension("posix-rename@openssh.com"); ok {
		rename = s.client.PosixRename
	}
	err := rename(from, to)
	if err == nil {
		s.syncDir(path.Dir(to))
	} else if _, missing := s.client.Stat(path.Dir(to)); errors.Is(missing, fs.ErrNotExist) {
		return missing // not every server says so
	}
	return s.explainWrite(err)
}

// renameWithoutExtension moves an old file aside, which the protocol's own rename does not replace.
func (s *sftpSession) renameWithoutExtension(from, to string) error {
	old := from + ".old"
	err := s.client.Rename(from, to)
	if err == nil || s.client.Rename(to, old) != nil {
		return err
	}
	if err := s.client.Rename(from, to); err != nil {
		return cmp.Or(s.client.Rename(old, to), err)
	}
	return s.client.Remove(old)
}

// syncDir makes a new name durable on OpenSSH, which opens a directory like a file. The protocol does not promise that.
func (s *sftpSession) syncDir(dir string) {
	if _, ok := s.client.HasExtension("fsync@openssh.com"); !ok {
		return
	}
	if f, err := s.client.Open(dir); err == nil {
		_ = f.Sync()
		_ = f.Close()
	}
}

func (s *sftpSession) remove(name string) error { return s.client.Remove(s.path(name)) }

// explainWrite finds out whether the server is full, which OpenSSH reports as a mere failure.
// It has to ask before the unfinished file is removed.
func (s *sftpSession) explainWrite(err error) error {
	const noSpace, quotaExceeded = 14, 15 // of later versions of the protocol
	var status *sftp.StatusError
	if !errors.As(err, &status) {
		return err
	}
	if status.Code == noSpace || status.Code == quotaExceeded || s.isFull() {
		return errNoRoom
	}
	return fmt.Errorf("the server cannot write; check its disk, and the quota of the user: %w", err)
}

func (s *sftpSession) isFull() bool {
	disk, err := s.client.StatVFS(s.root)
	if err != nil {
		return false
	}
	const little = 16 << 20 // parallel uploads have failed too, and given their space back
	outOfInodes := disk.Files > 0 && disk.Favail == 0
	return disk.Bavail*disk.Frsize < little || outOfInodes
}

func (s *sftpSession) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case s.conn.failure() != nil:
		return interrupted(s.conn.failure())
	case errors.Is(err, fs.ErrNotExist):
		return ErrNotFound
	case errors.Is(err, fs.ErrPermission):
		return denied("check the path, and the permissions of the user on the server")
	}
	return err
}

// sftpFile is a file that is being written.
type sftpFile struct {
	*sftp.File
	session *sftpSession
}

func (f sftpFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, f.session.explainWrite(err)
}

// Sync does nothing on a server that cannot sync.
func (f sftpFile) Sync() error {
	err := f.File.Sync()
	if status, ok := errors.AsType[*sftp.StatusError](err); ok && status.FxCode() == sftp.ErrSSHFxOpUnsupported {
		return nil
	}
	return f.session.explainWrite(err)
}
