package access

import (
	"context"
	"crypto/x509"
	"fmt"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Users knows the users of the cluster and their roles. It follows the store from its first use on: a call then costs no read, and users
// are known even while the store is unavailable.
type Users struct {
	store      store.Store
	ctx        context.Context
	start      func()
	closeConns func(name string, keep func(*x509.Certificate) bool) int

	listed chan struct{} // closed after the first list
	once   sync.Once

	mu    sync.Mutex
	users map[string]*v1.User
	early map[string]bool // users that calls found in the store before they came here
}

// NewUsers returns the users in a store. They are followed until ctx ends, by a function that run starts. When a user is removed or gets
// another key or role, closeConns closes the user's connections but those to keep, so that what was begun with the old role ends.
func NewUsers(ctx context.Context, s store.Store, run func(func()), closeConns func(name string, keep func(*x509.Certificate) bool) int) *Users {
	u := &Users{store: s, ctx: ctx, closeConns: closeConns, listed: make(chan struct{}), users: map[string]*v1.User{}, early: map[string]bool{}}
	kinds, all := []string{v1.ClusterKind.Name, v1.UserKind.Name}, &sessions{set: u.set, byUser: map[string]*session{}}
	u.start = func() { run(func() { store.FollowKinds(ctx, s, kinds, retryInterval, all.observe, u.synced) }) }
	return u
}

// rights returns what the holder of a user's certificate may do and in which single sign-on, or why that is nothing.
func (u *Users) rights(ctx context.Context, cert *x509.Certificate) (none v1.UserSpec, _ *v1.SignOnSession, _ error) {
	name := cert.Subject.CommonName
	if pki.Expired(cert) {
		return none, nil, fmt.Errorf("%w: the certificate of %s expired at %s\ntry: warrenctl login with a new token; an administrator creates one with warrenctl token create --user %s",
			store.ErrForbidden, name, cert.NotAfter.UTC().Format(time.RFC3339), name)
	}
	user, err := u.find(ctx, name)
	if err == nil && !hasKeyOf(cert, user) { // the login may be too new to have come here
		if user, err = readUser(ctx, u.store, name); user != nil {
			u.mu.Lock()
			u.early[name] = true
			u.mu.Unlock()
		}
	}
	switch {
	case err != nil:
		return none, nil, fmt.Errorf("look up user %s: %w", name, err)
	case isSignOn(cert) && !hasKeyOf(cert, user):
		return none, nil, sessionEnded(name)
	case user == nil:
		return none, nil, fmt.Errorf("%w: %s is no longer a user of this cluster\ntry: warrenctl login with a token from an administrator", store.ErrForbidden, name)
	case !hasKeyOf(cert, user):
		return none, nil, fmt.Errorf("%w: %s has since logged in with another key\ntry: warrenctl login with a token from an administrator", store.ErrForbidden, name)
	case user.Spec.Role == v1.RoleTechnician && user.Spec.Project == "":
		return none, nil, fmt.Errorf("%w: the technician %s has no project\n"+
			"try: ask an administrator for warrenctl user set-role %[2]s technician --project NAME", store.ErrForbidden, name)
	}
	return user.Spec, user.Status.SignOn, nil
}

// hasKeyOf reports whether a certificate is for a key that a user may present now.
func hasKeyOf(cert *x509.Certificate, u *v1.User) bool {
	return u != nil && pki.HasKey(u, pki.KeyFingerprint(cert), pki.Now())
}

// listTimeout is how long a call waits for the first list of users.
const listTimeout = 5 * time.Second

func (u *Users) find(ctx context.Context, name string) (*v1.User, error) {
	u.once.Do(u.start)
	timeout := time.NewTimer(listTimeout)
	defer timeout.Stop()
	select {
	case <-u.listed:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-timeout.C:
		return nil, fmt.Errorf("the users of the cluster are not known yet: %w", store.ErrUnavailable)
	case <-u.ctx.Done():
		return nil, context.Cause(u.ctx)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if hasSessionEnded(u.users[name]) {
		return nil, nil
	}
	return u.users[name], nil
}

// set takes the new state of a user, nil for one that was removed.
func (u *Users) set(name string, o meta.Object) {
	user, _ := o.(*v1.User)
	u.mu.Lock()
	old := u.users[name]
	if u.users[name] = user; user == nil {
		delete(u.users, name)
	}
	u.mu.Unlock()
	u.closeConns(name, func(cert *x509.Certificate) bool {
		c := certSubject(cert.Subject.CommonName, cert.Subject.Organization)
		return !c.User || hasKeyOf(cert, user) && (old == nil || old.Spec.Role == user.Spec.Role && old.Spec.Project == user.Spec.Project)
	})
}

func (u *Users) synced() {
	u.mu.Lock()
	var missing []string
	for name := range u.early {
		if u.users[name] == nil {
			missing = append(missing, name)
		}
	}
	clear(u.early)
	u.mu.Unlock()
	for _, name := range missing {
		u.set(name, nil)
	}
	if !chans.IsClosed(u.listed) {
		close(u.listed)
	}
}

// retryInterval is the wait after the store failed.
const retryInterval = 200 * time.Millisecond
