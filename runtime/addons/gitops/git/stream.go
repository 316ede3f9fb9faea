package git

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"golang.org/x/net/proxy"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/dial"
)

// stream is a transport that is connected to the input and output of git upload-pack.
type stream struct {
	// start starts that program, again if it has ended.
	start func() (io.ReadWriteCloser, error)
	// done, if set, is called at the end.
	done func()

	program io.ReadWriteCloser
	packets *packets
}

func (s *stream) greet(read func(*packets) error) error {
	program, err := s.start()
	if err != nil {
		return err
	}
	s.program, s.packets = program, newPackets(program)
	if err = read(s.packets); err != nil {
		s.stop()
	}
	if said, ok := errors.AsType[refusal](err); ok && namesNoRepository(string(said)) {
		return errNoRepository
	}
	return err
}

// namesNoRepository reports whether a server means that a repository does not exist.
func namesNoRepository(said string) bool {
	for _, words := range []string{"does not appear to be a git repository", "not found", "not be found", "does not exist", "not exported"} {
		if strings.Contains(strings.ToLower(said), words) && !strings.Contains(said, "git-upload-pack:") { // which the shell does not find
			return true
		}
	}
	return false
}

func (s *stream) exchange(m *message, last bool, read func(*packets) error) error {
	if s.program == nil {
		if err := s.greet(func(p *packets) error { return p.lines(func(string) {}) }); err != nil {
			return err
		}
	}
	_, unsent := s.program.Write(m.Bytes())
	err := read(s.packets) // a server that has stopped reading may have said why
	if err != nil || last {
		s.stop()
	}
	return cmp.Or(err, unsent)
}

func (s *stream) stop() {
	_ = s.program.Close()
	s.program = nil
}

func (s *stream) close() {
	if s.program != nil {
		_, _ = io.WriteString(s.program, flushPacket) // or the server logs an error
		s.stop()
	}
	if s.done != nil {
		s.done()
	}
}

// dialTCP connects, through ALL_PROXY if that is set. The connection ends with ctx.
func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := proxy.FromEnvironmentUsing(dial.Checked(ctx)).(proxy.ContextDialer).DialContext(limited, "tcp", address)
	if err != nil {
		return nil, err
	}
	return boundConn{timeoutConn{c}, context.AfterFunc(ctx, func() { _ = c.Close() })}, nil
}

type boundConn struct {
	net.Conn
	unbind func() bool
}

func (c boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}

// newDaemon returns the transport to git daemon, for git://.
func newDaemon(ctx context.Context, at v1.GitURL) *stream {
	return &stream{start: func() (io.ReadWriteCloser, error) {
		address := net.JoinHostPort(at.Host, cmp.Or(at.Port, "9418"))
		c, err := dialTCP(ctx, address)
		if err != nil {
			return nil, err
		}
		text := fmt.Sprintf("git-upload-pack %s\x00host=%s\x00\x00version=2\x00", at.Path, strings.TrimSuffix(address, ":9418"))
		if _, err := fmt.Fprintf(c, "%04x%s", len(text)+4, text); err != nil {
			return nil, errors.Join(err, c.Close())
		}
		return c, nil
	}}
}
