package ui

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"warren.io/warren/runtime/addons/signon"
	"warren.io/warren/runtime/store"
)

const (
	// callbackPath is where the identity provider sends the browser. It serves the document, whose script finishes the login.
	callbackPath = "/-/callback"
	maxLoginBody = 16 << 10
	loginTimeout = 30 * time.Second
)

// loginRequest has the secret of a link, or else a single sign-on with the query that the provider has sent.
type loginRequest struct {
	Link    string        `json:"link"`
	Pending pendingSignOn `json:"pending"`
	Query   string        `json:"query"`
}

// pendingSignOn is what a browser keeps while its user is at the provider.
type pendingSignOn struct {
	signon.Web
	Key []byte `json:"key"`
}

// loginAnswer has one of its fields, or URL and Pending.
type loginAnswer struct {
	HasSignOn bool          `json:"hasSignOn,omitempty"`
	URL       string        `json:"url,omitempty"`
	Pending   pendingSignOn `json:"pending,omitzero"`
	Token     string        `json:"token,omitempty"`
}

// step returns the handler for a step of a login, which anybody may ask for.
func (f *public) step(do func(context.Context, *http.Request) (loginAnswer, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := f.limits.check(r, ""); err != nil {
			refuse(w, err)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), loginTimeout)
		defer cancel()
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(2 * loginTimeout)) // it fails if the connection is gone
		r.Body = http.MaxBytesReader(w, r.Body, maxLoginBody)
		answer, err := do(ctx, r)
		if err != nil {
			refuse(w, err)
			return
		}
		_ = newStream[loginAnswer](w).send(answer)
	}
}

// offer says whether there is single sign-on.
func (f *public) offer(ctx context.Context, _ *http.Request) (loginAnswer, error) {
	_, err := f.logins.provider(ctx)
	if errors.Is(err, store.ErrForbidden) {
		return loginAnswer{}, nil
	}
	return loginAnswer{HasSignOn: true}, err
}

func redirectOf(r *http.Request) string { return "https://" + r.Host + callbackPath }

func (f *public) beginSignOn(ctx context.Context, r *http.Request) (out loginAnswer, err error) {
	provider, err := f.logins.provider(ctx)
	if err != nil {
		return out, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return out, err
	}
	// Neither can fail for this curve.
	out.Pending.Key, _ = key.Bytes()
	der, _ := x509.MarshalPKIXPublicKey(&key.PublicKey)
	out.URL, err = out.Pending.Begin(ctx, provider, fmt.Sprintf("%x", sha256.Sum256(der)), redirectOf(r))
	return out, err
}

var errBadLogin = refusal{http.StatusBadRequest, "expected a link, or a single sign-on that was begun in this tab of the browser"}

func (f *public) logIn(ctx context.Context, r *http.Request) (out loginAnswer, err error) {
	var q loginRequest
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
		return out, errBadLogin
	}
	if q.Link != "" {
		out.Token, err = f.logins.redeem(ctx, q.Link)
		return out, err
	}
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), q.Pending.Key)
	if err != nil {
		return out, errBadLogin
	}
	provider, err := f.logins.provider(ctx)
	if err != nil {
		return out, err
	}
	answer, _ := url.ParseQuery(q.Query) // a damaged one lacks the state
	idToken, err := q.Pending.Finish(ctx, provider, redirectOf(r), answer)
	if err != nil {
		return out, err
	}
	out.Token, err = f.logins.signOn(ctx, key, idToken)
	return out, err
}

// serveLogout succeeds only if the token is of no use any more.
func (f *public) serveLogout(w http.ResponseWriter, r *http.Request) {
	token := tokenOf(r)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), loginTimeout) // the tab may be closed at once
	defer cancel()
	err := f.limits.check(r, f.sessions.holder(token))
	if err == nil {
		err = f.logins.logout(ctx, token)
	}
	f.sessions.end(token)
	if err != nil {
		refuse(w, err)
		return
	}
	_ = newStream[loginAnswer](w).send(loginAnswer{})
}
