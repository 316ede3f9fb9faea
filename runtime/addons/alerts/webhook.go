// Package alerts posts the messages of Notifications. It is the slow work of controllers/addons/alerts.
package alerts

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"syscall"
	"time"

	"warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/dial"
)

// timeout limits a request. Standard Webhooks recommends 15 to 30 s.
const timeout = 30 * time.Second

// Sender implements alerts.Sender. It keeps no connection, since messages are rare.
type Sender struct{}

// Send implements alerts.Sender.
func (Sender) Send(ctx context.Context, to alerts.Webhook, m alerts.Message) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := newRequest(ctx, to, m)
	if err != nil {
		return errors.New("the address of the webhook is invalid")
	}
	request.Header.Set("User-Agent", "warren")
	answer, err := newClient(to.CA).Do(request)
	if err != nil {
		return describe(err)
	}
	defer answer.Body.Close()
	return checkAnswer(answer, to.URL)
}

func newRequest(ctx context.Context, to alerts.Webhook, m alerts.Message) (*http.Request, error) {
	if to.Ping {
		return http.NewRequestWithContext(ctx, http.MethodGet, to.URL, nil)
	}
	body := encode(to.Format, m)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	now := strconv.FormatInt(time.Now().Unix(), 10)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Webhook-Id", m.ID)
	request.Header.Set("Webhook-Timestamp", now)
	if to.Key != nil {
		request.Header.Set("Webhook-Signature", sign(to.Key, m.ID, now, body))
	}
	return request, nil
}

// sign returns the symmetric signature of Standard Webhooks.
func sign(key []byte, id, timestamp string, body []byte) string {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(id + "." + timestamp + "."))
	h.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(h.Sum(nil))
}

// proxyError is the status with which a proxy has refused a tunnel.
type proxyError int

func (e proxyError) Error() string { return "the proxy answers " + status(int(e)) }

func newClient(ca []byte) *http.Client {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(ca) > 0 {
		config.RootCAs, _ = dial.Roots(ca)
	}
	return &http.Client{
		Transport: &http.Transport{
			TLSClientConfig: config, DisableKeepAlives: true,
			Proxy: dial.ProxyForRequest,
			OnProxyConnectResponse: func(_ context.Context, _ *url.URL, _ *http.Request, answer *http.Response) error {
				if answer.StatusCode != http.StatusOK {
					return proxyError(answer.StatusCode)
				}
				return nil
			},
		},
		// A redirect drops the body, and the 200 of a login page would count as a delivery.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func status(code int) string {
	return strings.TrimSpace(strconv.Itoa(code) + " " + http.StatusText(code))
}

// checkAnswer returns why a message was not accepted.
func checkAnswer(answer *http.Response, address string) (err error) {
	switch code := answer.StatusCode; {
	case code >= 200 && code < 300:
		return nil
	case code == http.StatusInternalServerError:
		err = alerts.ErrServerError
	case code >= 500 || code == http.StatusTooManyRequests || code == http.StatusRequestTimeout:
		err = errors.New("the webhook answers " + status(code))
	case code < 400:
		err = fmt.Errorf("%w: %s; redirects are not followed", alerts.ErrRejected, status(code))
	default:
		err = fmt.Errorf("%w: %s%s", alerts.ErrRejected, status(code), errorCode(answer.Body, address))
	}
	return control.RetryAfter(err, delay.RetryAfter(answer.Header))
}

// errorCode returns an answer like Slack's channel_not_found. Other texts are left out, since error pages quote the address.
func errorCode(body io.Reader, address string) string {
	const longest = 40
	data, _ := io.ReadAll(io.LimitReader(body, longest+1)) // the status says enough
	word := string(data)
	if len(word) > longest || strings.Trim(word, "abcdefghijklmnopqrstuvwxyz_") != "" || strings.Contains(address, word) {
		return ""
	}
	return " (" + word + ")"
}

// describe returns the cause of a failed request in words of its own: those of net/http have the address, which may be a secret.
func describe(err error) error {
	who := "the webhook"
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "proxyconnect" {
		who = "the proxy"
	}
	if refusal, ok := errors.AsType[proxyError](err); ok {
		return refusal
	}
	var errno syscall.Errno
	switch slow, ok := errors.AsType[net.Error](err); {
	case errors.As(err, new(*net.DNSError)):
		return fmt.Errorf("the name of %s cannot be resolved", who)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("the certificate of %s is signed by an unknown authority; put its certificate into the key ca of the Secret", who)
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("the certificate of %s is for another name", who)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("the certificate of %s has expired or is invalid, or the clock of this node is wrong", who)
	case errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("%s does not speak HTTPS", who)
	case ok && slow.Timeout():
		return fmt.Errorf("%s does not answer within %s", who, timeout)
	case errors.As(err, &errno):
		return fmt.Errorf("cannot reach %s: %w", who, errno)
	}
	return fmt.Errorf("the connection to %s was closed without a valid answer", who)
}
