package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
)

// protocolCheck finds out whether a backend expects TLS although its route has none, or the reverse. It ends for good
// with the first proper answer, to itself or to a client, so a backend that works is never reported.
type protocolCheck struct {
	fits atomic.Bool

	mu      sync.Mutex
	changed chan struct{} // is notified of each result; nil until the check has begun
	running chan struct{} // is closed when the present attempt ends; nil between attempts
	problem string
}

// checkProtocols begins the checks of new backends. It waits a moment for the routes that had no backend, or another
// protocol, so that their Ingress is not ready before the result is known.
func (s *server) checkProtocols(old *table) {
	var awaited []<-chan struct{}
	for key, r := range s.table.Load().routes {
		was := old.routes[key]
		isNew := was == nil || len(was.backends) == 0 || was.backendURL != r.backendURL
		for _, b := range r.backends {
			if done := b.beginCheck(s.checked); done != nil && isNew {
				awaited = append(awaited, done)
			}
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.limits.settle)
	defer cancel()
	for _, done := range awaited {
		chans.Wait(ctx, done)
	}
}

// wrongProtocols returns host.IngressState.WrongProtocols. One backend that fits is enough, as during an update.
func (s *server) wrongProtocols() (all map[string]string) {
	fitting := map[string]bool{}
	for _, r := range s.table.Load().routes {
		for _, b := range r.backends {
			if b.check.fits.Load() {
				fitting[r.backendURL] = true
			} else if problem := b.check.result(); problem != "" {
				meta.SetEntry(&all, r.backendURL, max(all[r.backendURL], problem)) // the same in any order
			}
		}
	}
	for url := range fitting {
		delete(all, url)
	}
	return all
}

func backendURL(service string, backends []*backend) string {
	if len(backends) == 0 {
		return ""
	}
	return v1.BackendURL(service, int(backends[0].key.Port()), backends[0].key.tls)
}

func (c *protocolCheck) result() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.problem
}

// pass ends the check.
func (c *protocolCheck) pass() {
	if c.fits.Load() || c.fits.Swap(true) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	chans.Notify(c.changed)
}

// beginCheck returns the end of the attempt that is under way, or nil.
func (b *backend) beginCheck(changed chan struct{}) <-chan struct{} {
	c := &b.check
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed == nil {
		c.changed = changed
		b.attemptLocked(firstCheckPause)
	}
	return c.running
}

// observe learns from the outcome of a client's request. Servers that expect TLS answer others with 400, or hang up.
func (b *backend) observe(res *http.Response, err error) {
	if b.check.fits.Load() {
		return
	}
	if _, unsent := errors.AsType[dialError](err); unsent {
		return
	}
	if err == nil && (b.key.tls || res.StatusCode != http.StatusBadRequest) {
		b.check.pass()
		return
	}
	b.attempt(0)
}

// attempt examines the backend in the background. Until the backend fits, it is repeated after a pause that doubles up
// to lastCheckPause, since a task that is starting may be silent or seem wrong. A request that fails causes a single
// attempt, with the pause 0, unless a problem is known.
func (b *backend) attempt(pause time.Duration) {
	b.check.mu.Lock()
	defer b.check.mu.Unlock()
	b.attemptLocked(pause)
}

func (b *backend) attemptLocked(pause time.Duration) {
	c := &b.check
	if c.fits.Load() || c.changed == nil || b.removed.Load() {
		return
	}
	if pause != 0 && pause <= lastCheckPause {
		time.AfterFunc(pause, func() { b.attempt(2 * pause) })
	}
	if c.running != nil || pause == 0 && c.problem != "" {
		return
	}
	c.running = make(chan struct{})
	go func() {
		fits, problem := b.examine()
		if fits {
			c.pass()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.running)
		c.running = nil
		if problem != "" && problem != c.problem { // silence does not withdraw a problem
			c.problem = problem
			chans.Notify(c.changed)
		}
	}()
}

// examine returns neither result if the backend shows no sign of either protocol.
func (b *backend) examine() (fits bool, problem string) {
	// Most servers answer OPTIONS * themselves, so applications see nothing of the check.
	status, err := b.ask(http.MethodOptions, b.key.tls, false)
	if _, unsent := errors.AsType[dialError](err); unsent {
		return false, ""
	}
	switch {
	case err == nil && (b.key.tls || status != http.StatusBadRequest):
		return true, ""
	case b.key.tls && isTLSRefusal(err):
		return false, b.explainRefusal(err)
	case b.key.tls && b.speaksPlainly():
		return false, v1.BackendLacksTLS
	case b.key.tls:
		return false, ""
	}
	_, err = b.ask(http.MethodOptions, true, false)
	_, answersPlainly := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case answersPlainly || b.speaksPlainly(): // some servers speak both at one port
		return true, ""
	case err == nil || isTLSRefusal(err):
		return false, "speaks only HTTPS"
	}
	return false, ""
}

// speaksPlainly reports whether the backend accepts an ordinary request without TLS.
func (b *backend) speaksPlainly() bool {
	for _, http2 := range []bool{false, true} {
		if status, err := b.ask(http.MethodHead, false, http2); err == nil && status != http.StatusBadRequest {
			return true
		}
	}
	return false
}

// ask sends OPTIONS * or HEAD / on a connection of its own, and returns the status.
func (b *backend) ask(method string, withTLS, h2c bool) (status int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, schemeOf(withTLS)+"://"+b.address+"/", nil)
	if err != nil {
		return 0, err
	}
	if method == http.MethodOptions {
		r.URL.Path = "*"
	}
	r.Header.Set("User-Agent", "warren-ingress")
	t := b.newTransport(b.connect, withTLS, h2c)
	if withTLS {
		t.Protocols.SetHTTP2(true) // a server for gRPC may insist on it
	}
	t.DisableKeepAlives, t.TLSHandshakeTimeout = true, checkTimeout
	defer t.CloseIdleConnections()
	res, err := t.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	_ = res.Body.Close()
	return res.StatusCode, nil
}

// isTLSRefusal reports whether a server speaks TLS, but not with this client: it may want a name or a certificate.
func isTLSRefusal(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	// An old server does not send an alert, but goes on with its own version.
	return ok && op.Op == "remote error" || err != nil && strings.Contains(err.Error(), "unsupported protocol version")
}

// explainRefusal goes by the text of an error, since crypto/tls does not export the alerts that it receives.
func (b *backend) explainRefusal(err error) string {
	has := func(text string) bool { return strings.Contains(err.Error(), text) }
	switch {
	case has("protocol version"):
		return "offers neither TLS 1.2 nor 1.3"
	case has("certificate required"), has("bad certificate"):
		return "demands a client certificate, which the ingress does not have"
	case has("unrecognized name") && b.key.serverName == "":
		return "needs a TLS server name (SNI), which is sent only for a rule with an exact host"
	case has("unrecognized name"):
		return "does not accept the TLS server name (SNI) " + b.key.serverName
	}
	return "refuses the TLS handshake (" + err.Error() + ")"
}

func schemeOf(withTLS bool) string {
	if withTLS {
		return "https"
	}
	return "http"
}

// backendTLS accepts any certificate. Applications make their own, and the address already identifies the task.
func backendTLS(serverName string) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, ServerName: serverName, CipherSuites: backendSuites} //nolint:gosec // see above
}

// backendSuites adds RSA key exchange to the defaults, since old applications have no other. Go chooses it last.
var backendSuites = func() []uint16 {
	ids := []uint16{tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA}
	for _, suite := range tls.CipherSuites() {
		ids = append(ids, suite.ID)
	}
	return ids
}()
