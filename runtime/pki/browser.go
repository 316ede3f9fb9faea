package pki

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

const (
	// linkSession is how long a login with a link lasts. It is shorter than half the life of a certificate.
	linkSession = 30 * 24 * time.Hour
	// maxBrowsers is how many sessions a user has at most.
	maxBrowsers = 8
)

// BrowserLogin is like Login, but the key gets a session beside the user's other keys. Without a token, the key must
// have a session already, and gets a certificate of the present authority.
func (d *Issuer) BrowserLogin(ctx context.Context, text, name string, csr []byte) ([]byte, *v1.User, error) {
	if text != "" {
		return d.loginWithToken(ctx, text, name, csr, true)
	}
	key, err := publicKeyOf(csr)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: certificate request: %w", store.ErrForbidden, err)
	}
	u, err := d.findSession(ctx, name, key)
	if err != nil {
		return nil, nil, err
	}
	cert, err := d.signCertificate(name, u.Spec.Role, key)
	return cert, u, err
}

func (d *Issuer) findSession(ctx context.Context, name string, key *ecdsa.PublicKey) (*v1.User, error) {
	id, err := keyFingerprint(key)
	if err != nil {
		return nil, err
	}
	u, err := d.findUser(ctx, name)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, err
	}
	if u == nil || !d.now().Before(u.Status.SessionEnd(id)) {
		return nil, fmt.Errorf("%w: this cluster has no session for your key", store.ErrForbidden)
	}
	return u, d.checkCurrent(ctx)
}

// Logout ends the session of a browser's key. It signs nothing, and so works at a locked manager, too.
func Logout(ctx context.Context, s store.Store, name, key string) error {
	d := &Issuer{store: s}
	return store.RetryOnConflict(1+maxRetries, func() error {
		u, err := d.findUser(ctx, name)
		if err != nil {
			return err
		}
		if u.Spec.Key == key { // at a relay, a browser is a user of its own
			_, err = d.store.Commit(ctx, store.DeleteOp(u))
			return err
		}
		if UserKey(u) == key {
			return errors.New("only a browser can log out")
		}
		u = meta.CloneOf(u)
		u.Status.SetSessions(slices.DeleteFunc(u.Status.Sessions.List(), func(s v1.UserSession) bool { return s.Key == key }))
		_, err = d.store.Commit(ctx, store.UpdateOp(u))
		return err
	})
}

// LogOutBrowsers removes the sessions of all keys but the user's own, and reports whether there were any.
func LogOutBrowsers(u *v1.User) bool {
	before := len(u.Status.Sessions.List())
	u.Status.SetSessions(slices.DeleteFunc(u.Status.Sessions.List(), func(s v1.UserSession) bool { return s.Key != UserKey(u) }))
	return len(u.Status.Sessions.List()) < before
}

// addSession gives a user another session. It drops those that have ended, and the oldest if there are too many.
// That of the user's own key stays, since the key would otherwise be valid without an end.
func addSession(u *v1.User, next v1.UserSession, now time.Time) {
	isBrowser := func(s v1.UserSession) bool { return s.Key != UserKey(u) }
	all := slices.DeleteFunc(u.Status.Sessions.List(), func(s v1.UserSession) bool {
		return s.Key == next.Key || isBrowser(s) && !now.Before(s.Expires)
	})
	if len(all) >= maxBrowsers {
		oldest := slices.IndexFunc(all, isBrowser)
		all = slices.Delete(all, oldest, oldest+1)
	}
	u.Status.SetSessions(append(all, next))
	u.Status.LoggedIn = now
}

// checkLink refuses a link that would change the rights of a user, because the user's other keys would get them, too.
func checkLink(old, u *v1.User) error {
	if old == nil || old.Spec.Role == u.Spec.Role && old.Spec.Project == u.Spec.Project {
		return nil
	}
	return fmt.Errorf("%w: the link is for another role or other projects than %s has; ask an administrator for a new one",
		store.ErrForbidden, u.Metadata.Name)
}
