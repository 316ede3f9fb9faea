package issuers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/crypto/acme"

	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/internal/dial"
)

const (
	requestTimeout = 30 * time.Second
	maxAnswer      = 1 << 20
	maxMessage     = 500
	// maxRetryAfter is the longest window of Let's Encrypt's rate limits.
	maxRetryAfter = 7 * 24 * time.Hour
)

func newHTTPClient(ca []byte) *http.Client {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(ca) > 0 {
		config.RootCAs, _ = dial.Roots(ca)
	}
	return &http.Client{Timeout: requestTimeout, Transport: bounded{&http.Transport{
		TLSClientConfig: config, Proxy: dial.ProxyForRequest,
	}}}
}

// bounded speaks only HTTPS, whatever addresses the server names, and limits answers, which the library reads whole.
type bounded struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t bounded) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, errors.New("the address is not an HTTPS URL")
	}
	answer, err := t.Transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	answer.Body = http.MaxBytesReader(nil, answer.Body, maxAnswer)
	// The library measures a date by our clock, and polls without a pause if that is ahead.
	if h := answer.Header; h.Get("Retry-After") != "" {
		h.Set("Retry-After", strconv.Itoa(int(retryAfter(h).Seconds())))
	}
	return answer, nil
}

// retryBadNonce lets the library repeat a request whose nonce was refused, which is routine. All other waits are the controller's.
func retryBadNonce(n int, _ *http.Request, answer *http.Response) time.Duration {
	const tries = 10
	if answer.StatusCode != http.StatusBadRequest || n > tries {
		return 0
	}
	return 10 * time.Millisecond
}

// classify turns the verdicts of a server into refusals, and shortens all other errors.
func classify(err error) error {
	if err == nil || errors.As(err, new(*certificates.Refusal)) {
		return err
	}
	if z, ok := errors.AsType[*acme.AuthorizationError](err); ok {
		why := "it gives no reason"
		if len(z.Errors) > 0 {
			why = detail(z.Errors[0])
		}
		return &certificates.Refusal{Message: "the ACME server could not validate the host by HTTP on port 80: " + why}
	}
	if o, ok := errors.AsType[*acme.OrderError](err); ok {
		message := "the ACME server has ended the order as " + oneLine(o.Status)
		if o.Problem != nil {
			message += ": " + detail(o.Problem)
		}
		return &certificates.Refusal{Message: message}
	}
	if problem, ok := errors.AsType[*acme.Error](err); ok {
		return classifyProblem(problem)
	}
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return errors.New("the certificate of the ACME server is signed by an unknown authority; put its certificate into the key ca of a Secret, " +
			"and name it in acme.secret")
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("the ACME server does not answer in time")
	}
	return errors.New("no valid answer from the ACME server: " + oneLine(err.Error()))
}

func classifyProblem(p *acme.Error) error {
	wait := retryAfter(p.Header)
	_, limited := acme.RateLimit(p)
	switch {
	case limited || p.StatusCode == http.StatusTooManyRequests || p.StatusCode == http.StatusServiceUnavailable && wait > 0:
		return &certificates.Refusal{Message: "the ACME server asked to retry later: " + detail(p), Busy: true, RetryAfter: wait}
	// Neither a nonce nor a state that has changed since it was read is a verdict on the order, whose certificate may be issued by now.
	case p.StatusCode >= http.StatusInternalServerError || isProblem(p, "badNonce") || isProblem(p, "orderNotReady"):
		return errors.New("the ACME server failed: " + detail(p))
	}
	return &certificates.Refusal{Message: "the ACME server refused the request: " + detail(p), RetryAfter: wait}
}

// isProblem reports whether an error is a problem of a type from RFC 8555, section 6.7.
func isProblem(err error, name string) bool {
	p, ok := errors.AsType[*acme.Error](err)
	return ok && p.ProblemType == "urn:ietf:params:acme:error:"+name
}

// retryAfter returns how long a server asks to wait. A date is measured by the server's own clock.
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	return min(max(until.Sub(serverTime(h)), 0), maxRetryAfter)
}

// serverTime returns the time of a response by the server's clock, or else by ours.
func serverTime(h http.Header) time.Time {
	if now, err := http.ParseTime(h.Get("Date")); err == nil {
		return now
	}
	return time.Now()
}

// detail returns what a server has said. An answer that is no problem document, such as a page of a proxy, is left out.
func detail(err error) string {
	p, ok := errors.AsType[*acme.Error](err)
	switch {
	case !ok:
		return oneLine(err.Error())
	case p.ProblemType == "":
		return fmt.Sprint(p.StatusCode, " ", http.StatusText(p.StatusCode))
	}
	return oneLine(p.ProblemType[strings.LastIndexByte(p.ProblemType, ':')+1:] + ": " + p.Detail)
}

// oneLine makes the text of a server fit for a status.
func oneLine(text string) string {
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), " ")
	if len(text) > maxMessage {
		text = text[:maxMessage] + "..."
	}
	return strings.ToValidUTF8(text, "")
}
