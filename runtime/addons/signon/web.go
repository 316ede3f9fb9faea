package signon

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	v1 "warren.io/warren/apis/v1"
)

// Web is the authorization code flow for a web server. The browser that began it keeps the value until it comes back,
// so no other browser can finish it, and any server can.
type Web struct {
	State    string `json:"state"`
	Verifier string `json:"verifier"`
	Nonce    string `json:"nonce"`
}

// Begin fills in w, and returns the address of the provider's page. key is as in Flow.
func (w *Web) Begin(ctx context.Context, s *v1.SingleSignOn, key, redirect string) (string, error) {
	_, config, err := configure(ctx, s)
	if err != nil {
		return "", err
	}
	*w = Web{State: rand.Text(), Verifier: oauth2.GenerateVerifier(), Nonce: noncePrefix(key) + rand.Text()}
	config.RedirectURL = redirect
	return config.AuthCodeURL(w.State, oidc.Nonce(w.Nonce), oauth2.S256ChallengeOption(w.Verifier)), checkLoginPage(config)
}

// Finish returns the ID token for the query of the redirect.
func (w *Web) Finish(ctx context.Context, s *v1.SingleSignOn, redirect string, answer url.Values) (string, error) {
	if w.State == "" || answer.Get("state") != w.State {
		return "", errors.New("this login was not begun in this tab of the browser")
	}
	ctx, config, err := configure(ctx, s)
	if err != nil {
		return "", err
	}
	config.RedirectURL = redirect
	token, err := exchange(ctx, s, config, answer, w.Verifier)
	if err != nil {
		return "", fmt.Errorf("log in at %s: %w", s.Issuer, err)
	}
	return idTokenOf(token, s, w.Nonce, false)
}
