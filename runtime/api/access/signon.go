package access

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// sessions stands between the store and Users. It passes each user on with the rights that apply now, so the end of a
// session, or a change of the groups' roles, has the effect of a change of the User. That needs no quorum.
type sessions struct {
	set func(name string, o meta.Object)

	mu       sync.Mutex
	provider *v1.SingleSignOn
	byUser   map[string]*session
}

type session struct {
	stored *v1.User
	end    *time.Timer // nil while the user has no rights
}

// observe takes the new state of the Cluster or of a User, nil for one that was deleted.
func (s *sessions) observe(key meta.Key, o meta.Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key.Kind == v1.ClusterKind.Name {
		s.provider = nil
		if o != nil {
			s.provider = o.(*v1.Cluster).Spec.SingleSignOn
		}
		for name := range s.byUser {
			s.resolveLocked(name)
		}
		return
	}
	current := s.byUser[key.Name]
	if u, ok := o.(*v1.User); ok && (u.Spec.Role == v1.RoleSignOn || len(u.Status.Sessions.List()) > 0) {
		if current == nil {
			current = &session{}
			s.byUser[key.Name] = current
		}
		current.stored = u
		s.resolveLocked(key.Name)
		return
	}
	if current != nil && current.end != nil {
		current.end.Stop()
	}
	delete(s.byUser, key.Name)
	s.set(key.Name, o)
}

func (s *sessions) resolveLocked(name string) {
	current, now := s.byUser[name], pki.Now()
	if current == nil {
		return
	}
	hadRights := current.end != nil
	if hadRights {
		current.end.Stop()
		current.end = nil
	}
	switch u := s.provider.Resolve(current.stored, now); {
	case u != nil:
		s.set(name, u)
		current.end = time.AfterFunc(untilNextEnd(u, now), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.resolveLocked(name)
		})
	case hadRights: // otherwise this would cut the call that waits for the first list
		s.set(name, nil)
	}
}

// untilNextEnd returns how long it takes until a key of a user expires.
func untilNextEnd(u *v1.User, now time.Time) time.Duration {
	left := time.Duration(math.MaxInt64)
	if u.Status.SignOn != nil {
		left = u.Status.SignOn.Expires.Sub(now)
	}
	for _, s := range u.Status.Sessions.List() {
		if s.Expires.After(now) {
			left = min(left, s.Expires.Sub(now))
		}
	}
	return left
}

// hasSessionEnded covers a clock that was set ahead, which no timer notices.
func hasSessionEnded(u *v1.User) bool {
	return u != nil && u.Status.SignOn != nil && !pki.Now().Before(u.Status.SignOn.Expires)
}

// readUser returns a user from the store with the rights that apply now, or nil.
func readUser(ctx context.Context, s store.Store, name string) (*v1.User, error) {
	o, err := s.Get(ctx, meta.Key{Kind: v1.UserKind.Name, Name: name})
	u, _ := o.(*v1.User)
	if err == nil && u.Spec.Role == v1.RoleSignOn {
		var provider *v1.SingleSignOn
		provider, err = ProviderOf(ctx, s)
		u = provider.Resolve(u, pki.Now())
	}
	if errors.Is(err, store.ErrNotFound) || errors.Is(err, ErrNoProvider) {
		return nil, nil
	}
	return u, err
}

func isSignOn(cert *x509.Certificate) bool {
	return certSubject(cert.Subject.CommonName, cert.Subject.Organization).Role == v1.RoleSignOn
}

func sessionEnded(name string) error {
	return fmt.Errorf("%w: the single sign-on of %s has ended, has lost its role, or was replaced by a login elsewhere\ntry: warrenctl login",
		store.ErrForbidden, name)
}

// sessionOf returns the single sign-on of a user, or nil.
func (u *Users) sessionOf(name string) *v1.SignOnSession {
	u.mu.Lock()
	defer u.mu.Unlock()
	if user := u.users[name]; user != nil {
		return user.Status.SignOn
	}
	return nil
}

// ErrNoProvider means that a cluster has no single sign-on.
var ErrNoProvider = fmt.Errorf("%w: this cluster has no single sign-on\ntry: warrenctl help sso", store.ErrForbidden)

// ProviderOf returns a copy of the provider of the cluster in a store.
func ProviderOf(ctx context.Context, s store.Store) (*v1.SingleSignOn, error) {
	o, err := s.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil {
		return nil, err
	}
	if provider := meta.CloneOf(o.(*v1.Cluster)).Spec.SingleSignOn; provider != nil {
		return provider, nil
	}
	return nil, ErrNoProvider
}
