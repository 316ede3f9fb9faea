package logship

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/dial"
)

const (
	// refusalTime is how long a receiver gets to hang up on the first lines, which is its only way to refuse a client.
	refusalTime = time.Second

	// UDP has no flow control, so datagrams leave in bursts that fit the buffer of a socket.
	burstSize  = 20
	burstPause = 10 * time.Millisecond
	// udpLifetime is when the receiver's name is resolved again, since no error need show that it has moved.
	udpLifetime = 5 * time.Minute
)

// syslog is the exporter for syslog over TLS (RFC 5425), TCP (RFC 6587) and UDP (RFC 5426).
type syslog struct {
	exportConfig
	transport, address string
	secure             *tls.Config
	conn               *syslogConn // may be nil
}

type syslogConn struct {
	io.WriteCloser
	socket net.Conn
	opened time.Time
	proven bool       // the receiver has taken lines without hanging up
	ended  chan error // gets why the receiver is gone
}

func newSyslog(c exportConfig, transport string, u *url.URL, secure *tls.Config) *syslog {
	port := "514"
	if transport == "tls" {
		port = "6514"
	}
	secure.ServerName = u.Hostname()
	address := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	return &syslog{exportConfig: c, transport: transport, address: address, secure: secure}
}

func (s *syslog) isUDP() bool { return s.transport == "udp" }

// Size implements Exporter.
func (s *syslog) Size(r logRecord) (size int64) {
	for _, m := range s.messages(r) {
		size += int64(len("8000 ") + len(m))
	}
	return size
}

// Overhead implements Exporter.
func (*syslog) Overhead() int64 { return 0 }

// Close implements Exporter. It ends TLS with close_notify (RFC 5425, section 4.4).
func (s *syslog) Close() {
	if s.conn != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
}

// Export implements Exporter.
func (s *syslog) Export(ctx context.Context, batch []logRecord) exportResult {
	if err := s.send(ctx, batch); err != nil {
		s.Close()
		return failed(ctx, err)
	}
	return exportResult{}
}

func (s *syslog) send(ctx context.Context, batch []logRecord) (err error) {
	if !s.isConnected() {
		s.Close()
		if s.conn, err = s.connect(ctx); err != nil {
			return err
		}
	}
	c := s.conn
	defer context.AfterFunc(ctx, func() { _ = c.socket.Close() })()
	var messages []string
	for _, r := range batch {
		messages = append(messages, s.messages(r)...)
	}
	if s.isUDP() {
		err = c.sendDatagrams(ctx, messages)
	} else {
		err = c.sendFrames(ctx, messages)
	}
	if err != nil || c.proven {
		return err
	}
	c.proven = len(batch) > 0
	return c.wait(ctx, refusalTime)
}

func (s *syslog) isConnected() bool {
	if s.conn == nil || len(s.conn.ended) > 0 {
		return false
	}
	return !s.isUDP() || time.Since(s.conn.opened) < udpLifetime
}

func (s *syslog) connect(ctx context.Context) (c *syslogConn, err error) {
	c = &syslogConn{opened: time.Now(), ended: make(chan error, 1)}
	if s.transport == "tls" {
		c.socket, err = dial.FromEnvironment().WithoutKeepAlive().Dial(ctx, s.address)
	} else {
		c.socket, err = (&net.Dialer{KeepAlive: -1}).DialContext(ctx, s.transport, s.address)
	}
	if err != nil {
		return nil, err
	}
	var conn net.Conn = meteredConn{c.socket, s.Traffic}
	if s.transport == "tls" {
		secured := tls.Client(conn, s.secure)
		if err := secured.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		conn = secured
	}
	c.WriteCloser = conn
	go func() {
		_, err := conn.Read(make([]byte, 1))
		if errors.Is(err, io.EOF) {
			err = errors.New("the receiver has closed the connection")
		}
		c.ended <- cmp.Or(err, errors.New("the receiver speaks another protocol; check spec.url"))
	}()
	return c, nil
}

// wait lets time pass, and fails if the receiver goes away meanwhile.
func (c *syslogConn) wait(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case err := <-c.ended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *syslogConn) sendDatagrams(ctx context.Context, messages []string) error {
	for i, m := range messages {
		if _, err := io.WriteString(c, m); err != nil {
			return err
		}
		if sent := i + 1; sent%burstSize == 0 || sent == len(messages) {
			if err := c.wait(ctx, burstPause); err != nil {
				return err
			}
		}
	}
	return nil
}

// sendFrames returns when the other machine has acknowledged all bytes. A write alone succeeds on a dead link, too.
func (c *syslogConn) sendFrames(ctx context.Context, messages []string) error {
	var frames []byte
	for _, m := range messages {
		frames = fmt.Appendf(frames, "%d %s", len(m), m)
	}
	if _, err := c.Write(frames); err != nil {
		return err
	}
	for looks := 1; ; looks++ {
		if err := c.wait(ctx, delay.Backoff(looks, time.Millisecond, 100*time.Millisecond)); err != nil {
			return err
		}
		if n, err := unacknowledged(c.socket); err != nil || n == 0 {
			return err
		}
	}
}

func unacknowledged(conn net.Conn) (n int, err error) {
	if toProxy, ok := conn.(*tls.Conn); ok {
		conn = toProxy.NetConn()
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0, nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	return n, cmp.Or(closed, err)
}
