package relay

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/dial"
)

// BoxTimeout is the silence after which either end gives up the connection of a box.
const BoxTimeout = 2 * PingAfter

// BoxLink keeps a box connected to a relay.
type BoxLink struct {
	Token       Token
	Certificate tls.Certificate
	// Hello is called for each attempt.
	Hello func() BoxHello
	// OnAttempt gets why an attempt has failed, or nil.
	OnAttempt func(error)
	// OnOffer is called at the start of each connection, and after each change.
	OnOffer func(BoxOffer)
	// Addresses, if set, returns those to try in place of the token's.
	Addresses func() []string
	// OnAddress, if set, gets the address that has answered, and the one that the relay advertises. It returns whether
	// to connect again.
	OnAddress func(reached, advertised string) bool

	mu      sync.Mutex
	report  BoxReport
	changed chans.Signal
}

// Report sets what the relay is told, now or at the next connection.
func (l *BoxLink) Report(r BoxReport) {
	l.mu.Lock()
	l.report = r
	l.mu.Unlock()
	l.changed.Broadcast()
}

// Run connects again and again until ctx ends.
func (l *BoxLink) Run(ctx context.Context) {
	e := &endpoint{fingerprint: l.Token.Fingerprint, dialer: dial.FromEnvironment().WithoutKeepAlive()}
	for failures := 1; ; failures++ {
		conn, err := l.connect(ctx, e)
		if ctx.Err() == nil {
			l.OnAttempt(err)
		}
		limit := slowestRetry
		if errors.As(err, new(answerError)) {
			limit = slowestCostlyRetry
		}
		if err == nil {
			began := time.Now()
			l.serve(ctx, conn, e.address)
			if time.Since(began) > stableAfter {
				failures = 1
			}
		}
		if !delay.Sleep(ctx, delay.JitteredBackoff(failures, firstRetry, limit)) {
			return
		}
	}
}

// connect returns the relay's answer at the first address at which it has one, or else the first error.
func (l *BoxLink) connect(ctx context.Context, e *endpoint) (_ net.Conn, first error) {
	addresses := []string{l.Token.Address}
	if l.Addresses != nil {
		addresses = l.Addresses()
	}
	r := request{method: http.MethodPost, path: "/v1/box", upgrade: BoxProtocol, body: l.Hello()}
	for _, e.address = range addresses {
		conn, err := e.do(ctx, l.Certificate, r)
		if ReasonOf(err) != Unreachable {
			return conn, err
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

func (l *BoxLink) serve(ctx context.Context, conn net.Conn, address string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	go func() {
		defer cancel()
		l.sendReports(ctx, conn)
	}()
	lines := bufio.NewScanner(timeoutReader{conn})
	lines.Buffer(nil, 2*MaxApproval)
	for lines.Scan() {
		if len(lines.Bytes()) == 0 {
			_, _ = conn.Write([]byte("\n")) // the next read fails, too
			continue
		}
		var offer BoxOffer
		if json.Unmarshal(lines.Bytes(), &offer) != nil {
			return
		}
		if l.OnAddress != nil && l.OnAddress(address, offer.Address) {
			return
		}
		l.OnOffer(offer)
	}
}

func (l *BoxLink) sendReports(ctx context.Context, conn net.Conn) {
	for {
		changed := l.changed.Next()
		l.mu.Lock()
		report := l.report
		l.mu.Unlock()
		if report.State != "" && json.NewEncoder(conn).Encode(report) != nil {
			return
		}
		if !chans.Wait(ctx, changed) {
			return
		}
	}
}

// timeoutReader limits each read rather than each line, since a large approval may take minutes on a thin link.
type timeoutReader struct{ conn net.Conn }

func (r timeoutReader) Read(b []byte) (int, error) {
	if err := r.conn.SetDeadline(time.Now().Add(BoxTimeout)); err != nil {
		return 0, err
	}
	return r.conn.Read(b)
}
