package signon

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	v1 "warren.io/warren/apis/v1"
)

// flowTimeout is how long a person may take to log in at the provider.
const flowTimeout = 10 * time.Minute

// Flow gets an ID token for a person.
type Flow struct {
	Provider *v1.SingleSignOn
	// Key is the one to which the token is bound, as in User.spec.key.
	Key string
	// ShowPage sends the person to the provider's page.
	ShowPage func(address string)
	// ReadRedirect is for a browser on another machine. It returns the address at which that browser has ended.
	ReadRedirect func() string
	// ShowCode tells the person where to enter which code. If it is set, and the provider allows codes, there is no page.
	ShowCode func(address, code string)
}

// Run returns the ID token. Unless it comes from a code, it is of no use without the key.
func (f Flow) Run(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, flowTimeout)
	defer cancel()
	ctx, config, err := configure(ctx, f.Provider)
	if err != nil {
		return "", err
	}
	nonce := noncePrefix(f.Key) + rand.Text()
	run, usesCode := f.withBrowser, f.ShowCode != nil && f.Provider.AllowCodes
	if usesCode {
		run = f.withCode
	}
	token, err := run(ctx, config, oidc.Nonce(nonce))
	if err != nil {
		return "", fmt.Errorf("log in at %s: %w", f.Provider.Issuer, err)
	}
	return idTokenOf(token, f.Provider, nonce, usesCode)
}

// configure returns a client of the provider, and the context for its requests.
func configure(ctx context.Context, s *v1.SingleSignOn) (context.Context, oauth2.Config, error) {
	ctx, provider, err := discover(ctx, s, nil)
	if err != nil {
		return nil, oauth2.Config{}, err
	}
	config := oauth2.Config{
		ClientID: s.ClientID, Endpoint: provider.Endpoint(),
		Scopes: slices.Concat([]string{oidc.ScopeOpenID, "profile", "email"}, s.Scopes),
	}
	config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	return ctx, config, nil
}

func idTokenOf(token *oauth2.Token, s *v1.SingleSignOn, nonce string, usesCode bool) (string, error) {
	text, _ := token.Extra("id_token").(string)
	switch got := nonceOf(text); {
	case text == "":
		return "", fmt.Errorf("%s has sent no ID token", s.Issuer)
	case got == nonce, got == "" && usesCode:
		return text, nil
	}
	return "", errUnbound
}

// nonceOf checks no signature: the token has come straight from the provider.
func nonceOf(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	payload, _, _ := strings.Cut(rest, ".")
	data, _ := base64.RawURLEncoding.DecodeString(payload)
	var claims struct {
		Nonce string `json:"nonce"`
	}
	_ = json.Unmarshal(data, &claims) // a damaged token has none
	return claims.Nonce
}

// withBrowser is the authorization code flow with PKCE and a redirect to loopback, as in RFC 8252.
func (f Flow) withBrowser(ctx context.Context, config oauth2.Config, nonce oauth2.AuthCodeOption) (*oauth2.Token, error) {
	if err := checkLoginPage(config); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	config.RedirectURL = "http://" + l.Addr().String() + "/callback"
	state, verifier := rand.Text(), oauth2.GenerateVerifier()
	answers := make(chan url.Values, 2)
	server := &http.Server{ReadHeaderTimeout: requestTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("state") != state {
			http.NotFound(w, r)
			return
		}
		const page = "You can close this page. The terminal shows the result of your login.\n"
		w.Header().Set("Content-Length", fmt.Sprint(len(page)))
		fmt.Fprint(w, page)
		_ = http.NewResponseController(w).Flush() // the server is about to be closed
		select {
		case answers <- r.URL.Query():
		default: // the page was loaded again
		}
	})}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	f.ShowPage(config.AuthCodeURL(state, nonce, oauth2.S256ChallengeOption(verifier)))
	if f.ReadRedirect != nil {
		go func() { // an interrupt does not end the read
			_, query, _ := strings.Cut(strings.TrimSpace(f.ReadRedirect()), "?")
			answer, _ := url.ParseQuery(query) // a damaged one lacks the state
			answers <- answer
		}()
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case answer := <-answers:
		if answer.Get("state") != state {
			return nil, fmt.Errorf("expected the whole address from the browser, which begins with %s", config.RedirectURL)
		}
		return exchange(ctx, f.Provider, config, answer, verifier)
	}
}

func checkLoginPage(config oauth2.Config) error {
	if u, err := url.Parse(config.Endpoint.AuthURL); err != nil || !v1.IsProviderURL(u) { // a browser would open files, too
		return fmt.Errorf("the login page %q does not begin with https://", config.Endpoint.AuthURL)
	}
	return nil
}

// exchange redeems the code in the query with which the browser has come back.
func exchange(ctx context.Context, s *v1.SingleSignOn, config oauth2.Config, answer url.Values, verifier string) (*oauth2.Token, error) {
	// A provider could pass the browser on to another one, with a nonce of its own, and then receive the code (RFC 9207).
	if answer.Has("iss") && answer.Get("iss") != s.Issuer {
		return nil, fmt.Errorf("the browser has come back from another provider, %q", answer.Get("iss"))
	}
	if answer.Has("error") {
		return nil, fmt.Errorf("the provider refuses: %q %q", answer.Get("error"), answer.Get("error_description"))
	}
	return config.Exchange(ctx, answer.Get("code"), oauth2.VerifierOption(verifier))
}

// withCode is the device flow of RFC 8628. That has no nonce, but a provider may take one. It has no PKCE either, but
// Keycloak demands it here, too, from a client that has to use it in the browser.
func (f Flow) withCode(ctx context.Context, config oauth2.Config, nonce oauth2.AuthCodeOption) (*oauth2.Token, error) {
	if config.Endpoint.DeviceAuthURL == "" {
		return nil, errors.New("the provider offers no login with a code; use a machine with a browser")
	}
	verifier := oauth2.GenerateVerifier()
	device, err := config.DeviceAuth(ctx, nonce, oauth2.S256ChallengeOption(verifier))
	if err != nil {
		return nil, err
	}
	f.ShowCode(device.VerificationURI, device.UserCode)
	return config.DeviceAccessToken(ctx, device, oauth2.VerifierOption(verifier))
}
