package relayserver

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/delay"
)

// boxConn is the connection of a box.
type boxConn struct {
	cancel  context.CancelFunc
	wake    chan struct{}
	offered atomic.Int64 // the ID of the last offer
	// recalled is the ID of an approval that is being canceled. The box is told that it has none.
	recalled atomic.Int64
	// busyUntil is when the last offer will have arrived even on a thin link, in Unix seconds. The box cannot answer a
	// ping before that.
	busyUntil atomic.Int64
}

func (c *boxConn) extendDeadline(conn net.Conn) error {
	return conn.SetReadDeadline(time.Unix(max(c.busyUntil.Load(), time.Now().Unix()), 0).Add(relay.BoxTimeout))
}

// Limits of what a box says about itself.
const (
	maxBoxText = 80
	maxMACs    = 8
)

func checkIdentity(hello relay.BoxHello) error {
	isTooLong := func(text string) bool { return len(text) > maxBoxText }
	texts := append([]string{hello.Serial, hello.Release, hello.OfficeKey, hello.SiteToken}, hello.MACs...)
	hasControls := strings.ContainsFunc(strings.Join(texts, ""), unicode.IsControl)
	isTooLarge := len(hello.MACs) > maxMACs || len(hello.EncryptionKey) > maxBoxText || slices.ContainsFunc(texts, isTooLong)
	if isTooLarge || hasControls || hello.SiteToken == "" {
		return relay.Errorf(relay.Invalid, "the relay does not accept what this box says about itself")
	}
	return nil
}

func (s *Server) acceptBox(c call) error {
	var hello relay.BoxHello
	if err := cmp.Or(c.decode(&hello), c.checkProtocol(relay.BoxProtocol), checkIdentity(hello)); err != nil {
		return err
	}
	code, stored := relay.BoxCode(c.key(), hello.EncryptionKey), s.registry.get()
	switch a := stored.Approvals[code]; {
	case a.isOpen():
	case hello.Installed && !hello.Probe, a.ID != 0:
		return relay.Errorf(relay.NotFound, "the relay expects nothing more of box %s", code)
	case !stored.hasEnrollmentToken(relay.Hash(hello.Secret)):
		return relay.Errorf(relay.Unauthenticated, "the relay does not know this enrollment token, or it was revoked")
	case hello.Probe:
		return relay.Errorf(relay.NotFound, "the enrollment token is valid")
	}
	ctx, cancel := context.WithCancel(context.Background())
	conn := &boxConn{cancel: cancel, wake: make(chan struct{}, 1)}
	conn.offered.Store(-1)
	b := &box{
		key: c.key(), identity: hello.BoxIdentity, siteToken: hello.SiteToken, token: relay.Hash(hello.Secret),
		from: c.from(), source: sourceOf(c.Context().Value(connKey{}).(net.Conn)), since: time.Now().UTC(),
		report: relay.BoxReport{Approval: hello.Approval, Installed: hello.Installed}, conn: conn, address: c.Host,
	}
	if err := s.boxes.add(code, b, stored); err != nil {
		cancel()
		return err
	}
	if s.registry.get() != stored { // the change may have missed this box
		s.boxes.enforce(s.registry)
	}
	s.unknown.admit(c.Request)
	clear(c.TLS.PeerCertificates) // the connection would keep them
	secure := c.upgrade(relay.BoxProtocol)
	go func() { // frees the request, and the stack that the handshake has grown
		defer s.boxes.change(code, conn, func(b *box) { b.conn, b.left = nil, time.Now() })
		defer cancel()
		if secure == nil {
			return
		}
		context.AfterFunc(ctx, func() { _ = rawConn(secure).Close() })
		if tcp, ok := rawConn(secure).(*net.TCPConn); ok {
			_ = tcp.SetKeepAlive(false) // beside the pings they would only cost bytes
		}
		go s.sendOffers(ctx, code, conn, secure, hello.Approval)
		s.readBoxReports(ctx, code, conn, secure)
	}()
	return nil
}

// sendOffers tells a box its approval whenever that changes, and pings it. has is the approval that the box has.
func (s *Server) sendOffers(ctx context.Context, code string, conn *boxConn, to net.Conn, has int64) {
	defer conn.cancel()
	ping := time.NewTicker(min(s.config.PingAfter, relay.PingAfter))
	defer ping.Stop()
	for {
		a := s.registry.get().Approvals[code]
		if a.ID == conn.recalled.Load() {
			a = approval{}
		}
		if conn.offered.Swap(a.ID) != a.ID {
			if s.sendOffer(code, a, conn, to, has) != nil {
				return
			}
			continue // enforce may have compared a change with the former offer
		}
		select {
		case <-conn.wake:
		case <-ping.C:
			_, _ = to.Write([]byte("\n")) // the read fails, too
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) sendOffer(code string, a approval, conn *boxConn, to net.Conn, has int64) (err error) {
	offer := relay.BoxOffer{ID: a.ID, Address: s.config.Advertise}
	if a.isOpen() && a.ID != has {
		offer.Sealed, err = os.ReadFile(filepath.Join(s.config.Dir, approvalsDir, a.file(code)))
		if err != nil {
			s.config.Log.Error(err, "cannot read an approval; cancel it, and approve the box again", "box", code)
			return err
		}
		const slowestRate = 2 << 10 // bytes per second
		conn.busyUntil.Store(time.Now().Unix() + int64(len(offer.Sealed)/slowestRate))
		_ = conn.extendDeadline(to) // the write fails, too
	}
	return json.NewEncoder(to).Encode(offer)
}

func (s *Server) readBoxReports(ctx context.Context, code string, conn *boxConn, from net.Conn) {
	lines := bufio.NewScanner(from)
	lines.Buffer(make([]byte, 0, 64), 2*relay.MaxProgress)
	for conn.extendDeadline(from) == nil && lines.Scan() {
		if len(lines.Bytes()) > 0 && s.takeReport(code, conn, lines.Bytes()) != nil {
			return
		}
		delay.Sleep(ctx, reportPause)
	}
}

func (s *Server) takeReport(code string, conn *boxConn, line []byte) error {
	var report relay.BoxReport
	if err := json.Unmarshal(line, &report); err != nil {
		return err
	}
	isOpen := s.registry.get().Approvals[code].isOpen()
	switch {
	case isOpen && report.State == relay.BoxDone:
		return s.finishApproval(code, report.Progress)
	case !isOpen, report.State != relay.BoxInstalling && report.State != relay.BoxFailed:
		report = relay.BoxReport{Approval: report.Approval, Installed: report.Installed}
	}
	s.boxes.change(code, conn, func(b *box) { b.report = report })
	return nil
}
