package relay

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"slices"

	"warren.io/warren/runtime/internal/dial"
)

// Client is a user's access to a relay. It keeps no connection open. Its errors are of the type *Error.
type Client struct {
	relay endpoint
	cert  tls.Certificate
}

// NewClient returns a client that reaches the relay directly or, if that fails, through HTTPS_PROXY.
func NewClient(address, fingerprint string, key *ecdsa.PrivateKey) (*Client, error) {
	cert, err := Certificate(key)
	if err != nil {
		return nil, err
	}
	return &Client{
		relay: endpoint{address: address, fingerprint: fingerprint, dialer: dial.FromEnvironment()},
		cert:  cert,
	}, nil
}

func (c *Client) call(ctx context.Context, method, path string, body, result any) error {
	conn, err := c.relay.do(ctx, c.cert, request{method: method, path: path, body: body, result: result})
	if err == nil {
		_ = conn.Close()
	}
	return err
}

func sitePath(name string) string { return "/v1/sites/" + url.PathEscape(name) }

func userPath(name string) string { return "/v1/users/" + url.PathEscape(name) }

// Login makes the client's key that of a user. It can be repeated with the same key.
func (c *Client) Login(ctx context.Context, r LoginRequest) (u User, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/login", r, &u)
	return u, err
}

// Whoami returns who has the client's key, which has to be that of a limited user or of a single sign-on.
func (c *Client) Whoami(ctx context.Context) (who Identity, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/login", nil, &who)
	return who, err
}

// Logout makes the relay forget such a key.
func (c *Client) Logout(ctx context.Context) error {
	return c.call(ctx, http.MethodDelete, "/v1/login", nil, nil)
}

// Invite returns a user token, which replaces earlier ones for the name. If the user exists, it replaces the key.
func (c *Client) Invite(ctx context.Context, name string, admin bool) (Token, error) {
	return c.token(ctx, UserToken, name, userPath(name), InviteRequest{Admin: admin})
}

// InviteLimited is like Invite for a limited user.
func (c *Client) InviteLimited(ctx context.Context, name string) (Token, error) {
	return c.token(ctx, UserToken, name, userPath(name)+"/limited", InviteRequest{})
}

// AddSite returns a site token, which replaces earlier ones for the name. A name that a cluster has already needs
// replace; that cluster keeps it until the token is used.
func (c *Client) AddSite(ctx context.Context, name string, replace bool) (Token, error) {
	return c.token(ctx, SiteToken, name, sitePath(name), AddSiteRequest{Replace: replace})
}

func (c *Client) token(ctx context.Context, kind TokenKind, name, path string, body any) (Token, error) {
	var r TokenResponse
	if err := c.call(ctx, http.MethodPost, path+"/token", body, &r); err != nil {
		return Token{}, err
	}
	return Token{Kind: kind, Name: name, Address: r.Address, Fingerprint: c.relay.fingerprint, Secret: r.Secret}, nil
}

// Users returns all users.
func (c *Client) Users(ctx context.Context) ([]User, error) {
	var list UserList
	err := c.call(ctx, http.MethodGet, "/v1/users", nil, &list)
	return list.Users, err
}

// SetGrant sets User.Grant.
func (c *Client) SetGrant(ctx context.Context, name, grant string) error {
	return c.call(ctx, http.MethodPut, userPath(name)+"/grant", GrantRequest{Grant: grant}, nil)
}

// SetAccess records the access of a user to sites.
func (c *Client) SetAccess(ctx context.Context, user string, access Access, sites []string) error {
	const sitesPerRequest = 100 // a relay reads 8 KiB
	for some := range slices.Chunk(sites, sitesPerRequest) {
		request := AccessRequest{Sites: some, Access: access}
		if err := c.call(ctx, http.MethodPut, userPath(user)+"/access", request, nil); err != nil {
			return err
		}
	}
	return nil
}

// SetLabels replaces the labels of a site.
func (c *Client) SetLabels(ctx context.Context, site string, labels Labels) error {
	return c.call(ctx, http.MethodPut, sitePath(site)+"/labels", labels, nil)
}

// RemoveUser removes a user or an invitation, and ends the user's connections.
func (c *Client) RemoveUser(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, userPath(name), nil, nil)
}

// RemoveSite revokes a site: the relay cuts its links and forgets it.
func (c *Client) RemoveSite(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, sitePath(name), nil, nil)
}

// Sites returns all sites. The relay answers from memory.
func (c *Client) Sites(ctx context.Context) ([]Site, error) {
	var list SiteList
	err := c.call(ctx, http.MethodGet, "/v1/sites", nil, &list)
	return list.Sites, err
}

// Site returns one site.
func (c *Client) Site(ctx context.Context, name string) (s Site, err error) {
	err = c.call(ctx, http.MethodGet, sitePath(name), nil, &s)
	return s, err
}

// Dial connects to the TLS API of a site's manager. If node is "", the relay chooses one, preferably with quorum.
// The connection outlives ctx.
func (c *Client) Dial(ctx context.Context, site, node string) (net.Conn, error) {
	path := sitePath(site) + "/stream?node=" + url.QueryEscape(node)
	return c.relay.do(ctx, c.cert, request{method: http.MethodPost, path: path, upgrade: StreamProtocol})
}
