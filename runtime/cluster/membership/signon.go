package membership

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// IDTokens checks what an identity provider says of a person.
type IDTokens interface {
	// User returns the user that an ID token makes of the holder of a key.
	User(ctx context.Context, provider *v1.SingleSignOn, token, key string, now time.Time) (*v1.User, error)
}

// signOn is Login with an ID token.
func (a *Admission) signOn(ctx context.Context, p rpc.LoginParams) (rpc.LoginResult, error) {
	if a.IDTokens == nil {
		return rpc.LoginResult{}, access.ErrNoProvider
	}
	issuer, err := a.userIssuer(a.audited)
	if err != nil {
		return rpc.LoginResult{}, err
	}
	provider, err := access.ProviderOf(ctx, a.store)
	if err != nil {
		return rpc.LoginResult{}, err
	}
	provider.AllowCodes = provider.AllowCodes && !access.CallerOf(ctx).Relayed
	now := pki.Now()
	cert, u, err := issuer.SignOn(ctx, p.CSR, p.Browser, func(key string) (*v1.User, error) {
		return a.IDTokens.User(ctx, provider, p.IDToken, key, now)
	})
	if err != nil {
		a.Log.Info("refused a single sign-on", "cause", err.Error())
		return rpc.LoginResult{}, err
	}
	session, role := u.Status.SignOn, provider.Resolve(u, now).Spec.Role
	a.Log.Info("a user has logged in", "user", u.Metadata.Name, "role", role, "name", session.Name, "subject", session.Subject)
	return rpc.LoginResult{
		Certificate: cert, Cluster: a.Cluster, Role: string(role), User: u.Metadata.Name, Expires: session.Expires,
	}, nil
}

// Logout ends the session of the caller's key.
func (a *Admission) Logout(ctx context.Context) error {
	caller := authorOf(access.CallerOf(ctx))
	return pki.Logout(ctx, a.audited, caller.Name, caller.Key)
}

// authorAndTTL returns the author of a new token, and its lifetime. What an admin creates during a single sign-on
// cannot outlast that session, and neither can what such a credential creates. A lifetime of 0 is for ever in a
// credential, and the rest of the session in another token.
func (a *Admission) authorAndTTL(ctx context.Context, p rpc.TokenParams) (pki.Author, time.Duration, error) {
	ttl, caller := p.TTL, access.CallerOf(ctx)
	author := authorOf(caller)
	person := author
	if caller.Credential != "" {
		t, err := a.store.Get(ctx, meta.Key{Kind: v1.TokenKind.Name, Name: caller.Credential})
		if err != nil {
			return author, 0, err
		}
		notes := t.Meta().Annotations
		person = pki.Author{Name: notes[v1.AnnotationAuthor], Key: notes[v1.AnnotationAuthorKey]}
	}
	if person.Key == "" {
		return author, ttl, nil
	}
	o, err := a.store.Get(ctx, meta.Key{Kind: v1.UserKind.Name, Name: person.Name})
	if err != nil || o.(*v1.User).Spec.Role != v1.RoleSignOn {
		return author, ttl, err
	}
	provider, err := access.ProviderOf(ctx, a.store)
	if err != nil {
		return author, 0, err
	}
	now := pki.Now()
	u := provider.Resolve(o.(*v1.User), now.Add(time.Minute)) // no token is shorter
	if u == nil || !pki.HasKey(u, person.Key, now.Add(time.Minute)) {
		return author, 0, fmt.Errorf("%w: the session of %s is about to end\ntry: warrenctl login", store.ErrForbidden, person.Name)
	}
	left := cmp.Or(u.Status.SessionEnd(person.Key), u.Status.SignOn.Expires).Sub(now)
	if isEndless := ttl == 0 && p.Program != ""; isEndless || ttl > left {
		return author, 0, fmt.Errorf("%w: this token would outlast the single sign-on of %s, and has to end with it\n"+
			"try: the same as an admin who has logged in with a token, or on a manager; or --ttl %dm at most",
			store.ErrForbidden, person.Name, max(left/time.Minute-1, 1)) // it takes a moment to type that
	}
	return person, cmp.Or(ttl, left), nil
}
