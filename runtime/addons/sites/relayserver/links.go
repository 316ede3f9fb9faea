package relayserver

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/delay"
)

const (
	maxLinks = 16 // of a site
	// maxReport leaves room for the fields of later releases.
	maxReport = 4 * relay.MaxSummary
	// reportPause keeps one site from occupying the relay.
	reportPause = 50 * time.Millisecond
)

// link is the connection of a manager.
type link struct {
	site, node, from string
	address          string // of the relay, as the manager has dialed it
	claim            *claim // nil unless it says that it is a successor
	store            string
	revision         int64
	authority        authority // of the site, when the link was admitted
	conn             *linkConn
	client           *http.ClientConn
	probing          atomic.Bool
	reboot           rebootAnswer
	report           *relay.Report // nil before the first; guarded by Server.mu
}

// linkConn notes the traffic of a link.
type linkConn struct {
	net.Conn
	server *Server
	readAt atomic.Int64
}

func (c *linkConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.readAt.Store(time.Now().UnixMilli())
		c.server.received.Add(int64(n))
	}
	return n, err
}

func (c *linkConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.server.sent.Add(int64(n))
	return n, err
}

func (c *linkConn) Close() error { return rawConn(c.Conn).Close() }

func (c *linkConn) lastRead() time.Time { return time.UnixMilli(c.readAt.Load()).UTC() }

func (s *Server) acceptLink(c call) error {
	var hello relay.Hello
	if err := cmp.Or(c.decode(&hello), c.checkProtocol(relay.LinkProtocol)); err != nil {
		return err
	}
	l := &link{
		site: hello.Site, node: c.TLS.PeerCertificates[0].Subject.CommonName, from: c.from(),
		store: hello.Store, revision: hello.Revision, address: c.Host,
	}
	err := cmp.Or(checkName(l.site), checkName(l.node), checkName(l.store))
	if err != nil {
		return err
	}
	if l.authority, err = s.authenticate(hello, c.TLS.PeerCertificates); err != nil {
		return s.refuseLink(c, hello, err)
	}
	s.claims.settle(l, c.TLS.PeerCertificates)
	if hello.Succession != nil {
		l.claim = claimOf(c, hello)
	}
	s.unknown.admit(c.Request)
	clear(c.TLS.PeerCertificates) // the connection would keep them: a sixth of its memory
	conn := c.upgrade(relay.LinkProtocol)
	if conn == nil {
		return nil
	}
	if tcp, ok := rawConn(conn).(*net.TCPConn); ok {
		_ = tcp.SetKeepAlive(false) // beside the pings they would only cost bytes
	}
	l.conn = &linkConn{Conn: conn, server: s}
	go func() { // frees the request, and the stack that the handshake has grown
		err := s.runLink(l)
		s.config.Log.Info("link closed", "site", l.site, "node", l.node, "cause", err.Error())
	}()
	go s.cancelReplacement(hello)
	s.config.Log.Info("link opened", "site", l.site, "node", l.node, "from", l.from)
	return nil
}

// newTransport returns a transport that never dials: it takes the connection from the context.
func newTransport(pingAfter time.Duration) *http.Transport {
	t := &http.Transport{DisableCompression: true, MaxResponseHeaderBytes: 4 << 10}
	t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return ctx.Value(connKey{}).(net.Conn), nil
	}
	t.Protocols, t.HTTP2 = relay.HTTP2(pingAfter)
	return t
}

// runLink returns why the link has ended.
func (s *Server) runLink(l *link) (err error) {
	defer l.conn.Close()
	ctx := context.WithValue(context.Background(), connKey{}, l.conn)
	if l.client, err = s.transport.NewClientConn(ctx, "http", "site:80"); err != nil {
		return err
	}
	if !s.addLink(l) {
		return errors.New("the site was removed or replaced meanwhile")
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.removeLinkLocked(l)
	}()
	go s.deliverRevocations(l)
	return s.readReports(l)
}

func (s *Server) readReports(l *link) error {
	response, err := l.get(context.Background(), relay.ReportsPath)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(make([]byte, 0, 512), maxReport)
	for lines.Scan() {
		report := new(relay.Report)
		if err := json.Unmarshal(lines.Bytes(), report); err != nil {
			return err
		}
		s.mu.Lock()
		l.report = report
		for _, other := range s.links[l.site] {
			contradicts := !report.Quorum || other.store != l.store
			if contradicts && other.report != nil && other.report.Quorum {
				go other.probe()
			}
		}
		s.changed.Broadcast()
		s.mu.Unlock()
		delay.Sleep(context.Background(), reportPause)
	}
	return cmp.Or(lines.Err(), io.EOF)
}

// probe cuts a doubtful link sooner than its pings would, if nothing at all arrives on it.
func (l *link) probe() {
	if l.isFull() || !l.probing.CompareAndSwap(false, true) {
		return
	}
	defer l.probing.Store(false)
	ctx, cancel := context.WithTimeout(context.Background(), l.conn.server.probeTimeout)
	defer cancel()
	before := l.conn.lastRead()
	if response, err := l.get(ctx, "/"); err == nil { // any status will do
		_ = response.Body.Close()
	} else if l.conn.lastRead().Equal(before) {
		_ = l.conn.Close()
	}
}

func (l *link) isFull() bool { return l.client.InFlight() > relay.MaxStreams }

func (l *link) get(ctx context.Context, path string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://site"+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set(relay.RebootsHeader, "1")
	return l.client.RoundTrip(request)
}

func (s *Server) allowsLinkLocked(l *link) bool {
	site := s.registry.get().Sites[l.site]
	return !s.stopped && site.Authority == l.authority && !site.isSuperseded(l.revision)
}

// addLink replaces the manager's earlier link, which may be half open.
func (s *Server) addLink(l *link) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.allowsLinkLocked(l) {
		return false
	}
	for _, old := range s.links[l.site] {
		if old.node == l.node && old.store == l.store {
			s.removeLinkLocked(old)
		}
	}
	if links := s.links[l.site]; len(links) >= maxLinks {
		s.removeLinkLocked(links[len(links)-1])
	}
	s.links[l.site] = append(s.links[l.site], l)
	return true
}

// removeLinkLocked cuts a link. It leaves the site's slice as it is, for callers that range over it.
func (s *Server) removeLinkLocked(l *link) {
	_ = l.conn.Close()
	links := s.links[l.site]
	i := slices.Index(links, l)
	if i < 0 {
		return
	}
	site, _ := s.describeLocked(l.site)
	s.contacts[l.site] = contact{Time: site.LastContact, Summary: site.Summary, Address: site.Address}
	s.links[l.site] = slices.Concat(links[:i], links[i+1:])
	if len(links) == 1 {
		delete(s.links, l.site)
	}
	s.changed.Broadcast()
}
