package relay

import (
	"context"
	"net/http"
	"time"
)

// SignOnToken names a relay with single sign-on. It is not secret: in place of a secret it has the fingerprint of
// SignedProvider.Key.
const SignOnToken TokenKind = "warrensso1"

// SignOnSettings are what an administrator gives a relay for single sign-on.
type SignOnSettings struct {
	Provider SignedProvider `json:"provider"`
}

// SignedProvider is a v1.SingleSignOn without groups. Users verify it, or the relay could send them to any page.
type SignedProvider struct {
	JSON      []byte `json:"json"`
	Key       []byte `json:"key"`
	Signature []byte `json:"signature"`
}

// SignedAuthority is the fingerprint of a site's authority, for users without the fleet's secret. The relay does not
// interpret it.
type SignedAuthority struct {
	Authority string `json:"authority"`
	Key       []byte `json:"key"`
	Signature []byte `json:"signature"`
}

// The bodies of a single sign-on.
type (
	// SignOnRequest has an ID token that is bound to the key of the connection.
	SignOnRequest struct {
		IDToken string `json:"idToken"`
		// Browser asks for a session beside the person's others.
		Browser bool `json:"browser,omitempty"`
	}
	// SignOnResponse says as whom and until when the relay knows the key.
	SignOnResponse struct {
		Name    string    `json:"name"`
		Expires time.Time `json:"expires"`
	}
)

// SetSignOn turns single sign-on on, or replaces its settings. It returns the token for users.
func (c *Client) SetSignOn(ctx context.Context, s SignOnSettings, keyFingerprint string) (Token, error) {
	var r TokenResponse
	err := c.call(ctx, http.MethodPut, "/v1/sso", s, &r)
	return Token{Kind: SignOnToken, Address: r.Address, Fingerprint: c.relay.fingerprint, Secret: keyFingerprint}, err
}

// RemoveSignOn turns single sign-on off, and ends its sessions.
func (c *Client) RemoveSignOn(ctx context.Context) error {
	return c.call(ctx, http.MethodDelete, "/v1/sso", nil, nil)
}

// SetAuthorities replaces the signed authorities of some sites, by name.
func (c *Client) SetAuthorities(ctx context.Context, signed map[string]SignedAuthority) error {
	return c.call(ctx, http.MethodPut, "/v1/authorities", signed, nil)
}

// Provider returns the identity provider. The relay need not know the client's key.
func (c *Client) Provider(ctx context.Context) (p SignedProvider, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/sso/provider", nil, &p)
	return p, err
}

// SignOn makes the client's key that of a person, for a limited time.
func (c *Client) SignOn(ctx context.Context, idToken string, inBrowser bool) (r SignOnResponse, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/sso/login", SignOnRequest{IDToken: idToken, Browser: inBrowser}, &r)
	return r, err
}
