// Package signon gets ID tokens from an OpenID Connect provider, and verifies them.
// See hack/design/security.md#single-sign-on.
package signon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/time/rate"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/dial"
)

const (
	requestTimeout = 8 * time.Second // a client waits 20 s for a login, which may take two requests
	maxAnswer      = 1 << 20
)

// transport reaches a provider only where v1.IsProviderURL allows it, whatever its documents and redirects say.
type transport struct {
	next  http.RoundTripper
	limit *rate.Limiter // or nil
}

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !v1.IsProviderURL(r.URL) {
		return nil, errors.New("the address does not begin with https://")
	}
	if t.limit != nil && !t.limit.Allow() {
		return nil, errors.New("too many logins have asked for the provider's keys; try again in a minute")
	}
	answer, err := t.next.RoundTrip(r)
	if err == nil {
		answer.Body = http.MaxBytesReader(nil, answer.Body, maxAnswer)
	}
	return answer, err
}

// discover reads the provider's description. The context that it returns has the client for further requests.
func discover(ctx context.Context, s *v1.SingleSignOn, limit *rate.Limiter) (context.Context, *oidc.Provider, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if s.CA != "" {
		config.RootCAs, _ = dial.Roots([]byte(s.CA))
	}
	direct := &http.Transport{Proxy: dial.ProxyForRequest, TLSClientConfig: config, DisableKeepAlives: true}
	ctx = oidc.ClientContext(ctx, &http.Client{Transport: transport{direct, limit}, Timeout: requestTimeout})
	provider, err := oidc.NewProvider(ctx, s.Issuer)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot use the identity provider %s: %.300v", s.Issuer, err)
	}
	return ctx, provider, nil
}
