package git

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	v1 "warren.io/warren/apis/v1"
)

// transport carries the requests of one fetch.
type transport interface {
	// greet connects, and passes what the server says first to read.
	greet(read func(*packets) error) error
	// exchange sends a request, and passes the answer to read. last means that git upload-pack ends after it.
	exchange(m *message, last bool, read func(*packets) error) error
	close()
}

// server is the conversation with a server during one fetch. It begins with the first request.
type server struct {
	ctx    context.Context
	source Source
	at     v1.GitURL
	memory *memory

	greeting
	transport transport
	fetched   int64 // bytes of packs
}

// memory is what a cache remembers between fetches, until the process ends.
type memory struct {
	// busy is the last answer that asked to wait, which stands for all requests to busyURL until then.
	busy     *BusyError
	busyURL  string
	user     string        // the name with which a token was last accepted
	tooLarge string        // names the last commit that was too large
	followed plumbing.Hash // the head that was last read, other than for a trial
}

// BusyError is the answer of a server that has asked, by Retry-After, to be left alone for a while. Fetch obeys that.
type BusyError struct {
	Status string
	Wait   time.Duration
	Until  time.Time
}

func (e *BusyError) Error() string {
	return fmt.Sprintf("the server responded with %s, and asks to wait %s", e.Status, e.Wait.Round(time.Second))
}

var (
	errNoRepository = errors.New("there is no such repository, or the login has no access to it")
	errLogin        = errors.New("refuses the login")
	errLoginOrProxy = fmt.Errorf("the server or the proxy %w", errLogin)
)

func (s *server) connect() (err error) {
	if s.transport != nil {
		return nil
	}
	if m := s.memory; m.busy != nil && m.busyURL == s.source.URL && time.Now().Before(m.busy.Until) {
		return m.busy
	}
	var t transport
	switch s.at.Scheme {
	case "ssh":
		t, err = newSSH(s.ctx, s.source, s.at)
	case "git":
		t = newDaemon(s.ctx, s.at)
	default:
		t, err = newHTTP(s.ctx, s.source, s.at, s.memory)
	}
	if err != nil {
		return err
	}
	if err := t.greet(s.read); err != nil {
		t.close()
		return err
	}
	s.transport = t
	return nil
}

func (s *server) exchange(m *message, read func(*packets) error) error {
	return s.transport.exchange(m, !s.v2, read)
}

func (s *server) close() {
	if s.transport != nil {
		s.transport.close()
		s.transport = nil
	}
}

// explain is Source.explain, with the reason why the fetch was given up, if it was.
func (s *server) explain(err error) error {
	if err != nil && s.ctx.Err() != nil {
		err = context.Cause(s.ctx)
	}
	return s.source.explain(err)
}

// explain rewords errors for users. No error contains the password.
func (s Source) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errLoginOrProxy):
		return fmt.Errorf("%s: %w; check the credentials of both", s.shownURL(), err)
	case errors.Is(err, errLogin) && s.Password == "":
		return fmt.Errorf("%s requires a login, or does not exist; set credentials", s.shownURL())
	case errors.Is(err, errLogin):
		return fmt.Errorf("%s refuses the login; its password or token may be wrong or expired", s.shownURL())
	case errors.Is(err, errNoRepository), errors.As(err, new(credentialsError)):
		return fmt.Errorf("%s: %w", s.shownURL(), err)
	}
	if why := explainSSH(err); why != "" {
		return fmt.Errorf("%s: %s", s.shownURL(), why)
	}
	if lost, ok := errors.AsType[*url.Error](err); ok {
		err = lost.Err // it repeats the URL with a suffix
	}
	return fmt.Errorf("fetch %s: %w", s.shownURL(), err)
}

// credentialsError says what is wrong with the content of the credentials.
type credentialsError string

func (e credentialsError) Error() string { return string(e) }

// dialTimeout limits how long it may take to connect.
const dialTimeout = 30 * time.Second

// timeoutConn fails when nothing was received or sent for a long time.
type timeoutConn struct{ net.Conn }

func (c timeoutConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(serverTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c timeoutConn) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(serverTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}
