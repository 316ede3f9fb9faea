package relay

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy/batches"
)

// Link keeps a manager connected to a relay.
type Link struct {
	// Addresses returns those to try, in order.
	Addresses   func() []string
	Fingerprint string
	// Identify is called for each attempt. The certificate is a manager's, followed by the authorities that the
	// cluster trusts and by endorsements.
	Identify func() (Hello, tls.Certificate)
	Reporter *Reporter
	// Streams gets the connections of users. They are not authenticated: it must be served with TLS.
	Streams *Listener
	// OnAttempt gets the address that has accepted the link, or "", and why the first address has failed, or nil.
	OnAttempt func(address string, err error)
	// Revoke, if set, carries out a revocation. The relay repeats it after any error but one that is Forbidden.
	Revoke func(context.Context, Revocation) error
	// StoreTurn, if set, keeps an answer to a request to reboot. The relay repeats it after an error.
	StoreTurn func(context.Context, batches.Answer) error
	// OnReplaced, if set, gets the notice with which a relay has refused the link. It is not verified.
	OnReplaced func(context.Context, pki.SuccessionNotice)
	// PingAfter replaces the constant of that name, if it is not 0.
	PingAfter time.Duration
}

// The waits between attempts. Handshakes cost 6 KB each, so a site that is refused tries rarely.
const (
	firstRetry         = time.Second
	slowestRetry       = 30 * time.Second
	slowestCostlyRetry = 15 * time.Minute
	stableAfter        = 10 * time.Second
)

// Run connects again and again until ctx ends.
func (l *Link) Run(ctx context.Context) { l.run(ctx, dial.FromEnvironment().WithoutKeepAlive()) }

func (l *Link) run(ctx context.Context, d dialer) {
	e := &endpoint{fingerprint: l.Fingerprint, dialer: d}
	wait := firstRetry
	for {
		waitFrom := time.Now()
		conn, address, err := l.connect(ctx, e)
		if ctx.Err() == nil {
			l.OnAttempt(address, err)
		}
		if conn != nil {
			began := time.Now()
			l.serve(ctx, conn, address)
			waitFrom = time.Now()
			if time.Since(began) > stableAfter {
				wait = firstRetry
			}
		}
		limit := slowestRetry
		if errors.As(err, new(answerError)) && !RetriesSoon(err) {
			limit = slowestCostlyRetry
		}
		wait = min(wait, limit)
		if !delay.Sleep(ctx, wait/2+rand.N(wait/2)-time.Since(waitFrom)) {
			return
		}
		// While the relay restarts, a proxy refuses at once, but the dial goes on if a firewall drops the direct way.
		// So the first retries give up early. Later ones have enough time for a slow network.
		e.dialTimeout = 4 * wait
		wait += wait / 2
	}
}

// connect returns the first link that opens, and the error of the first address.
func (l *Link) connect(ctx context.Context, e *endpoint) (_ net.Conn, address string, first error) {
	hello, cert := l.Identify()
	report, _ := l.Reporter.current()
	hello.Vouches, hello.Voucher = true, VoucherIn(report.Summary)
	r := request{method: http.MethodPost, path: "/v1/link", upgrade: LinkProtocol, body: hello}
	for _, e.address = range l.Addresses() {
		conn, err := e.do(ctx, cert, r)
		if err == nil {
			return conn, e.address, first
		}
		if n := SuccessionOf(err); n != nil && l.OnReplaced != nil {
			l.OnReplaced(ctx, *n)
		}
		first = cmp.Or(first, err)
	}
	return nil, "", first
}

// HTTP2 returns the settings of either end of a link.
func HTTP2(pingAfter time.Duration) (*http.Protocols, *http.HTTP2Config) {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // TLS is below it already
	return protocols, &http.HTTP2Config{
		MaxConcurrentStreams:          MaxStreams + 1,
		MaxEncoderHeaderTableSize:     1, // the least: tables would cost the relay memory for each link
		MaxReadFrameSize:              32 << 10,
		MaxReceiveBufferPerStream:     StreamWindow,
		MaxReceiveBufferPerConnection: LinkWindow,
		SendPingTimeout:               pingAfter,
		PingTimeout:                   pingAfter / 2,
		WriteByteTimeout:              2 * pingAfter,
	}
}

// serve answers the relay until the connection or ctx ends.
func (l *Link) serve(ctx context.Context, conn net.Conn, address string) {
	defer conn.Close()
	routes := http.NewServeMux()
	routes.HandleFunc("GET "+ReportsPath, l.Reporter.ServeHTTP)
	if l.StoreTurn != nil {
		routes.HandleFunc("POST "+RebootPath, l.serveRebootAnswer)
	}
	if l.Revoke != nil {
		routes.HandleFunc("POST "+RevocationPath, l.serveRevocation)
	}
	var streams atomic.Int32
	routes.HandleFunc("POST "+StreamPath, func(w http.ResponseWriter, r *http.Request) {
		streams.Add(1)
		defer streams.Add(-1)
		l.serveStream(w, r, address)
	})
	one := NewListener()
	// Pings begin only after the preface of HTTP/2. ReadHeaderTimeout cannot limit the wait for that: with Go 1.26.6
	// it would also end a working link (golang/go#80876).
	noPreface := time.AfterFunc(requestTimeout, func() { _ = one.Close() })
	defer noPreface.Stop()
	server := &http.Server{
		Handler: routes, MaxHeaderBytes: maxHeader,
		ErrorLog: log.New(io.Discard, "", 0),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateActive {
				noPreface.Stop()
			}
			if state == http.StateClosed {
				_ = one.Close()
			}
		},
	}
	server.Protocols, server.HTTP2 = HTTP2(cmp.Or(l.PingAfter, PingAfter))
	defer context.AfterFunc(ctx, func() { _ = one.Close() })()
	go one.Deliver(ctx, conn)
	_ = server.Serve(one)
	if ctx.Err() != nil && streams.Load() > 0 {
		delay.Sleep(context.WithoutCancel(ctx), linger)
	}
}

// linger lets an answer travel over the link that its request ends, as a takeover or a change of the Relay does.
const linger = time.Second

func (l *Link) serveStream(w http.ResponseWriter, r *http.Request, address string) {
	from := addr("relay " + address)
	if ip, err := netip.ParseAddr(r.Header.Get(FromHeader)); err == nil {
		from = addr(fmt.Sprintf("%s from %s", from, ip.WithZone("")))
	}
	near, far := net.Pipe() // adds deadlines
	defer near.Close()
	defer context.AfterFunc(r.Context(), func() { _ = near.Close() })()
	if !l.Streams.Deliver(r.Context(), streamConn{Conn: far, from: from}) {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if http.NewResponseController(w).Flush() != nil {
		return
	}
	go func() {
		_, _ = io.Copy(near, r.Body)
		_ = near.Close()
	}()
	_, _ = io.Copy(flushWriter{w}, near)
}

type flushWriter struct{ to http.ResponseWriter }

func (w flushWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(w.to).Flush()
}
