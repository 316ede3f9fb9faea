package server

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// signOnServer is a service of its own, since a new method would break programs that implement rpc.MembershipClient.
type signOnServer struct {
	rpc.UnimplementedSignOnServer
	*Server
}

// IdentityProvider implements the API. Strangers may ask, so the answer has nothing about groups.
func (s signOnServer) IdentityProvider(ctx context.Context, _ *rpc.IdentityProviderRequest) (*rpc.IdentityProviderResponse, error) {
	p, err := access.ProviderOf(ctx, s.config.Store)
	if err != nil {
		return nil, err
	}
	return &rpc.IdentityProviderResponse{
		Issuer: p.Issuer, ClientId: p.ClientID, Ca: p.CA, Scopes: p.Scopes,
		AllowCodes: p.AllowCodes && !access.CallerOf(ctx).Relayed,
	}, nil
}

// BrowserLogin implements the API.
func (s signOnServer) BrowserLogin(ctx context.Context, r *rpc.LoginRequest) (*rpc.LoginResponse, error) {
	if !s.calls.membership {
		return nil, notServed("membership")
	}
	params := r.Params()
	params.Browser = true
	l, err := s.config.Membership.Login(atPage(ctx), params)
	return rpc.FromLoginResult(l), err
}

// atPage ties the commits of a call to the published page that it names, if any.
func atPage(ctx context.Context) context.Context {
	if hosts := metadata.ValueFromIncomingContext(ctx, rpc.PageHeader); len(hosts) > 0 {
		return admission.BrowsersAtHost(ctx, hosts[0])
	}
	return ctx
}

// Logout implements the API.
func (s signOnServer) Logout(ctx context.Context, _ *rpc.LogoutRequest) (*rpc.LogoutResponse, error) {
	m, ok := s.config.Membership.(interface{ Logout(context.Context) error })
	if !ok || !access.CallerOf(ctx).User {
		return nil, notServed("logout")
	}
	return &rpc.LogoutResponse{}, m.Logout(ctx)
}

// leaderCheck is how often a session checks, in memory, that this manager still has a leader.
const leaderCheck = 5 * time.Second

// Session implements the API. When the rights change, access.Users closes the connection.
func (s signOnServer) Session(_ *rpc.SessionRequest, out grpc.ServerStreamingServer[rpc.SessionResponse]) error {
	if !s.calls.membership {
		return notServed("membership")
	}
	ctx, done := s.life.with(out.Context())
	defer done()
	who := access.CallerOf(ctx)
	if err := out.Send(&rpc.SessionResponse{Name: who.Name, Rights: rightsOf(who)}); err != nil {
		return err
	}
	for delay.Sleep(ctx, leaderCheck) {
		if _, err := s.config.Membership.Addresses(); err != nil {
			return store.Unavailablef("%v", err)
		}
	}
	return watchError(ctx)
}

// confirmRefusal has a majority confirm that the key of a browser is unknown. A manager that is cut off may only have
// missed the login, but the browser would forget its key, or take it for revoked. A known key costs no read.
func confirmRefusal(ctx context.Context, method string) context.Context {
	if method == rpc.SignOn_Session_FullMethodName || method == rpc.SignOn_Logout_FullMethodName {
		return store.WithMajority(ctx, true)
	}
	return ctx
}

func rightsOf(c access.Caller) string { return string(c.Role) + ":" + c.Project }

// checkRights refuses a call that expects other rights than the caller has. Its answer may be meant for several people.
func checkRights(ctx context.Context, c access.Caller) error {
	expected := metadata.ValueFromIncomingContext(ctx, projects.RightsHeader)
	if len(expected) > 0 && expected[0] != rightsOf(c) {
		return fmt.Errorf("%w: the rights of %s have changed", store.ErrForbidden, c.Name)
	}
	return nil
}
