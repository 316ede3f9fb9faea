package relayserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
)

const (
	// tryNextAfter is the wait for a manager before the next is asked, too. Its link may be half open.
	tryNextAfter = 700 * time.Millisecond
	openTimeout  = 15 * time.Second
	// lingerTimeout is how long a manager may take to read the rest of a stream that the user has closed.
	lingerTimeout = 10 * time.Second
)

// stream is the connection of a user to a site.
type stream struct {
	user   relay.User
	site   string
	cancel context.CancelFunc
}

func (s *Server) allowsStreamLocked(st *stream) bool {
	stored := s.registry.get()
	user, ok := stored.Users[st.user.Name]
	if !ok {
		user, _ = stored.sessionWithKey(st.user.Key)
	}
	site, _ := s.describeLocked(st.site)
	return !s.stopped && user.Key == st.user.Key && stored.mayReach(user, site)
}

// trackStream has a stream canceled when its user is removed, or loses the site.
func (s *Server) trackStream(st *stream) (untrack func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams[st] = struct{}{}
	if !s.allowsStreamLocked(st) {
		st.cancel()
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.streams, st)
	}
}

func (s *Server) serveStream(c call) error {
	if err := c.checkProtocol(relay.StreamProtocol); err != nil {
		return err
	}
	links, err := s.candidates(c.name(), c.URL.Query().Get("node"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	defer s.trackStream(&stream{user: c.user, site: c.name(), cancel: cancel})()
	far, err := openFirst(ctx, links, c.from())
	if err != nil {
		return relay.Errorf(relay.Silent, "site %s does not answer: %v", c.name(), err)
	}
	near := c.upgrade(relay.StreamProtocol)
	if near == nil {
		return nil
	}
	s.config.Log.V(1).Info("stream opened", "site", c.name(), "user", c.user.Name, "from", c.from())
	defer near.Close()
	context.AfterFunc(ctx, func() { _ = rawConn(near).Close() })
	go func() {
		_, _ = io.Copy(far, near)
		_ = far.Close()
		time.AfterFunc(lingerTimeout, cancel)
	}()
	_, _ = io.Copy(near, far)
	return nil
}

// candidates returns the links to try for a manager, or for any if node is "".
func (s *Server) candidates(name, node string) ([]*link, error) {
	site, links, err := s.site(name)
	switch {
	case err != nil:
		return nil, err
	case site.State == relay.SitePending:
		return nil, relay.Errorf(relay.Pending, "site %s has not connected to the relay yet", name)
	case site.LastContact.IsZero():
		return nil, relay.Errorf(relay.Silent, "site %s is not connected to the relay", name)
	case site.State == relay.SiteSilent:
		return nil, relay.Errorf(relay.Silent, "site %s is not connected to the relay; the last contact was %s ago",
			name, v1.Age(site.LastContact, time.Now()))
	}
	var wanted []*link
	var names []string
	for i, info := range site.Links {
		if info.Node == node || node == "" && !info.Twin {
			wanted = append(wanted, links[i])
		}
		names = append(names, info.Node)
	}
	if len(wanted) == 0 {
		return nil, relay.Errorf(relay.Silent, "manager %s of site %s is not connected to the relay; these are: %s",
			node, name, strings.Join(names, ", "))
	}
	return wanted, nil
}

// openFirst returns a stream to the first manager that accepts one. It ends with ctx.
func openFirst(ctx context.Context, links []*link, from string) (io.ReadWriteCloser, error) {
	opened, failed := make(chan io.ReadWriteCloser), make(chan error, len(links))
	decided := make(chan struct{})
	defer close(decided)
	try := func(l *link) {
		conn, err := l.open(ctx, from)
		if err != nil {
			failed <- err
			return
		}
		select {
		case opened <- conn:
		case <-decided:
			_ = conn.Close()
		}
	}
	timeout := time.After(openTimeout)
	for started, failures := 0, 0; ; {
		var next <-chan time.Time
		if started < len(links) {
			go try(links[started])
			started++
			next = time.After(tryNextAfter)
		}
		select {
		case conn := <-opened:
			return conn, nil
		case err := <-failed:
			if failures++; failures == len(links) {
				return nil, err
			}
		case <-next:
		case <-timeout:
			return nil, errors.New("its link may have just failed")
		}
	}
}

// open opens a stream that ends with ctx. Close ends only the direction towards the manager.
func (l *link) open(ctx context.Context, from string) (io.ReadWriteCloser, error) {
	if l.isFull() {
		return nil, fmt.Errorf("manager %s has %d connections already", l.node, relay.MaxStreams)
	}
	defer time.AfterFunc(tryNextAfter, l.probe).Stop()
	body, upload := io.Pipe()
	context.AfterFunc(ctx, func() { _ = upload.CloseWithError(ctx.Err()) })
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://site"+relay.StreamPath, body)
	if err != nil {
		return nil, err
	}
	request.Header.Set(relay.FromHeader, from)
	response, err := l.client.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = response.Body.Close() })
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("manager %s is stopping", l.node)
	}
	return struct {
		io.Reader
		io.WriteCloser
	}{response.Body, upload}, nil
}
