package client

import (
	"context"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/signon"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

type (
	// SignOnFlow gets an ID token for LoginParams.IDToken, or for Relay.SignOn.
	SignOnFlow = signon.Flow
	// WebSignOn does so in two requests to a web server.
	WebSignOn = signon.Web
	// FleetKey is the public counterpart of a FleetSecret, for those who come by single sign-on.
	FleetKey = fleet.PublicKey
)

// IsSignOnToken reports whether a result of ParseRelayToken is for single sign-on.
func IsSignOnToken(t RelayToken) bool { return t.Kind == relay.SignOnToken }

// SignOnToken returns the token that names a relay and the key of its fleet. It is not secret.
func SignOnToken(address, fingerprint, keyFingerprint string) RelayToken {
	return RelayToken{Kind: relay.SignOnToken, Address: address, Fingerprint: fingerprint, Secret: keyFingerprint}
}

// IdentityProvider returns where people get an ID token for Login. It needs no certificate.
func (m Membership) IdentityProvider(ctx context.Context) (*v1.SingleSignOn, error) {
	r, err := rpc.NewSignOnClient(m.conn.transport).IdentityProvider(ctx, &rpc.IdentityProviderRequest{})
	if err != nil {
		return nil, m.conn.explain(ctx, err)
	}
	return &v1.SingleSignOn{
		Issuer: r.GetIssuer(), ClientID: r.GetClientId(), CA: r.GetCa(), Scopes: r.GetScopes(), AllowCodes: r.GetAllowCodes(),
	}, nil
}

// Session calls confirmed with the caller's name and rights, and returns when they are no longer certain.
func (m Membership) Session(ctx context.Context, confirmed func(name, rights string) error) error {
	return receive(ctx, m.conn, rpc.NewSignOnClient(m.conn.transport).Session, &rpc.SessionRequest{},
		func(r *rpc.SessionResponse) error { return confirmed(r.GetName(), r.GetRights()) })
}

// Logout revokes the key of a browser. The manager may close the connection before it has answered.
func (m Membership) Logout(ctx context.Context) error {
	_, err := rpc.NewSignOnClient(m.conn.transport).Logout(ctx, &rpc.LogoutRequest{})
	return m.conn.explain(ctx, err)
}
