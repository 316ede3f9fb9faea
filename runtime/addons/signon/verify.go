package signon

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/time/rate"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const (
	// keepKeys is how long a key that the provider has withdrawn may still be accepted.
	keepKeys = 5 * time.Minute
	// maxSkew is how far the verifier's clock may be behind the provider's.
	maxSkew = 5 * time.Minute
	// maxUnboundAge is how long a token that names no key is accepted.
	maxUnboundAge = 5 * time.Minute
)

// Verifier checks ID tokens. It contacts the provider only for a login. The zero value is ready for use.
type Verifier struct {
	mu       sync.Mutex
	limit    *rate.Limiter // strangers can cause requests, and the link may be metered
	provider *oidc.Provider
	source   [2]string // the issuer and the CA of provider
	fetched  time.Time
}

func (v *Verifier) providerOf(ctx context.Context, s *v1.SingleSignOn) (*oidc.Provider, error) {
	v.mu.Lock()
	if v.limit == nil {
		v.limit = rate.NewLimiter(rate.Every(10*time.Second), 20)
	}
	source := [2]string{s.Issuer, s.CA}
	provider, isCurrent := v.provider, v.source == source && time.Since(v.fetched) < keepKeys
	v.mu.Unlock()
	if isCurrent {
		return provider, nil
	}
	_, provider, err := discover(ctx, s, v.limit)
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.provider, v.source, v.fetched = provider, source, time.Now()
	return provider, nil
}

// Verify returns the session that an ID token gives to the holder of a key, with all groups of the person.
// key is as in User.spec.key.
func (v *Verifier) Verify(ctx context.Context, s *v1.SingleSignOn, text, key string, now time.Time) (*v1.SignOnSession, error) {
	provider, err := v.providerOf(ctx, s)
	if err != nil {
		return nil, err
	}
	token, err := provider.Verifier(&oidc.Config{ClientID: s.ClientID, Now: func() time.Time { return now }}).Verify(ctx, text)
	if expired, ok := errors.AsType[*oidc.TokenExpiredError](err); ok {
		return nil, wrongTime("expired", expired.Expiry, now)
	}
	if err != nil {
		return nil, fmt.Errorf("the ID token is not valid: %.300v", err)
	}
	session, err := sessionOf(token, s)
	if err != nil {
		return nil, err
	}
	switch {
	case token.IssuedAt.After(now.Add(maxSkew)), !now.Before(session.Expires): // a slow clock would prolong the session
		return nil, wrongTime("was issued", token.IssuedAt, now)
	case token.Nonce != "" && !strings.HasPrefix(token.Nonce, noncePrefix(key)):
		return nil, errors.New("the ID token was issued for another key")
	case token.Nonce == "" && !s.AllowCodes:
		return nil, errUnbound
	case token.Nonce == "" && now.Sub(token.IssuedAt) > maxUnboundAge+backdating(token):
		return nil, wrongTime("has no nonce, and was issued", token.IssuedAt, now)
	}
	return session, nil
}

// User implements membership.IDTokens.
func (v *Verifier) User(ctx context.Context, s *v1.SingleSignOn, text, key string, now time.Time) (*v1.User, error) {
	session, err := v.Verify(ctx, s, text, key, now)
	if err != nil {
		return nil, err
	}
	return NewUser(s, *session)
}

// backdating returns by how much iat is too early. Entra ID, whose tokens name a tenant in tid, subtracts five minutes.
func backdating(token *oidc.IDToken) time.Duration {
	var claims struct {
		Tenant string `json:"tid"`
	}
	if token.Claims(&claims) != nil || claims.Tenant == "" {
		return 0
	}
	return 5 * time.Minute
}

var errUnbound = errors.New("the provider has left the nonce out of the ID token, so anybody could use it")

func noncePrefix(key string) string { return "warren." + key + "." }

func wrongTime(event string, at, now time.Time) error {
	return fmt.Errorf("the ID token %s at %s, and the server's clock says %s\ntry: log in again, or correct the clock",
		event, at.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
}

func sessionOf(token *oidc.IDToken, s *v1.SingleSignOn) (*v1.SignOnSession, error) {
	var claims map[string]json.RawMessage
	if err := token.Claims(&claims); err != nil {
		return nil, err
	}
	text := func(claim string) (value string) {
		_ = json.Unmarshal(claims[claim], &value) // anything but a string counts as absent
		return value
	}
	if party := text("azp"); token.Subject == "" || party != "" && party != s.ClientID {
		return nil, errors.New("the ID token has no subject, or was issued to another client")
	}
	if strings.Trim(string(claims["email_verified"]), `"`) == "false" { // it could be a colleague's
		delete(claims, "email")
	}
	session := &v1.SignOnSession{
		Issuer: s.Issuer, ClientID: s.ClientID, Subject: token.Subject,
		Name:   fmt.Sprintf("%.100s", cmp.Or(text("email"), text("preferred_username"), token.Subject)),
		Issued: token.IssuedAt.UTC(), Expires: token.IssuedAt.UTC().Add(s.EffectiveSession()),
	}
	claim := cmp.Or(s.GroupsClaim, "groups")
	if only := text(claim); only != "" {
		session.Groups = []string{only}
	} else if json.Unmarshal(claims[claim], &session.Groups) != nil {
		return nil, fmt.Errorf("the ID token of %q has no list of groups in the claim %q\n"+
			"try: ask an administrator to have the provider send it; see warrenctl help sso", session.Name, claim)
	}
	return session, nil
}

// NewUser returns the user of a session. It keeps only the groups that have a role, and fails if there is none.
func NewUser(s *v1.SingleSignOn, session v1.SignOnSession) (*v1.User, error) {
	all := session.Groups
	session.Groups = slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return !slices.ContainsFunc(s.Groups, func(g v1.GroupRole) bool { return g.Group == name })
	})
	if len(session.Groups) == 0 {
		return nil, fmt.Errorf("no group of %q has a role in this cluster; the provider names %.300s\n"+
			"try: ask an administrator for warrenctl cluster set sso-group=GROUP=ROLE", session.Name, fmt.Sprintf("%q", all))
	}
	u := meta.New[v1.User](UserName(session))
	u.Spec.Role, u.Status.SignOn = v1.RoleSignOn, &session
	return u, nil
}

// UserName returns a name like anna-at-example.com-3f9a2c1b. People may choose how the provider calls them, so only
// the hash at the end tells them apart.
func UserName(session v1.SignOnSession) string {
	words := strings.FieldsFunc(strings.ReplaceAll(strings.ToLower(session.Name), "@", "-at-"), func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789.", r)
	})
	readable := strings.Trim(fmt.Sprintf("%.50s", strings.Join(words, "-")), "-.")
	if meta.CheckName(readable) != "" {
		readable = "user"
	}
	sum := sha256.Sum256([]byte(session.Issuer + " " + session.Subject))
	return fmt.Sprintf("%s-%x", readable, sum[:4])
}

// GroupID returns the short form in which a site tells its relay of a group.
func GroupID(s *v1.SingleSignOn, group string) string {
	return v1.Fingerprint(fmt.Appendf(nil, "%q %q %q", s.Issuer, s.ClientID, group))[:12]
}
