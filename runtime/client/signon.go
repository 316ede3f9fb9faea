package client

import (
	"context"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// IdentityProvider returns where people get an ID token for Login. It needs no certificate.
func (m Membership) IdentityProvider(ctx context.Context) (*v1.SingleSignOn, error) {
	r, err := rpc.NewSignOnClient(m.conn).IdentityProvider(ctx, &rpc.IdentityProviderRequest{})
	if err != nil {
		return nil, err
	}
	return &v1.SingleSignOn{
		Issuer: r.GetIssuer(), ClientID: r.GetClientId(), CA: r.GetCa(), Scopes: r.GetScopes(), AllowCodes: r.GetAllowCodes(),
	}, nil
}

// Session calls confirmed with the caller's name and rights, and returns when they are no longer certain.
func (m Membership) Session(ctx context.Context, confirmed func(name, rights string) error) error {
	return receive(ctx, m.conn, rpc.NewSignOnClient(m.conn).Session, &rpc.SessionRequest{},
		func(r *rpc.SessionResponse) error { return confirmed(r.GetName(), r.GetRights()) })
}

// Logout revokes the key of a browser. The manager may close the connection before it has answered.
func (m Membership) Logout(ctx context.Context) error {
	_, err := rpc.NewSignOnClient(m.conn).Logout(ctx, &rpc.LogoutRequest{})
	return err
}
