package registry

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Login is a login that the cluster gives a node for a registry.
type Login struct {
	Registry string // as images name it
	Secret   string // the name of the Secret
	// Open decrypts the Secret. It is nil until that has reached the node.
	Open func() (map[string][]byte, error)
}

// deliveryTimeout is how long a request waits for a login of the cluster. A worker is sent the login only once it has a
// task that needs it, so the task arrives a moment earlier.
const deliveryTimeout = 5 * time.Second

// missingLoginError says why a node lacks a login that the cluster means it to have. Public images need none, so the
// request goes on without it.
type missingLoginError struct{ error }

// clusterLogin returns the cluster's login for a name, which is HOST or HOST/REPOSITORY.
func (s *Source) clusterLogin(name string) (user, secret string, err error) {
	timeout := time.After(deliveryTimeout)
	for {
		c := s.clients.Load()
		i := slices.IndexFunc(c.logins, func(l Login) bool { return registryOf(l.Registry) == registryOf(name) })
		if i < 0 {
			return "", "", nil
		}
		l := c.logins[i]
		if l.Open != nil {
			if user, secret, err = l.find(name); err != nil {
				err = missingLoginError{fmt.Errorf("secret %s gives no login for %s: %w", l.Secret, l.Registry, err)}
			}
			return user, secret, err
		}
		select {
		case <-c.replaced:
		case <-timeout:
			return "", "", missingLoginError{fmt.Errorf("secret %s with the login for %s has not reached this node", l.Secret, l.Registry)}
		}
	}
}

func (l Login) find(name string) (user, secret string, err error) {
	opened, err := l.Open()
	if err != nil {
		return "", "", err
	}
	values := map[string][]byte{}
	maps.Copy(values, opened)
	values[keyRegistry] = []byte(l.Registry) // the setting names it
	all, err := ReadTaskCredentials(values)
	if err != nil {
		return "", "", err
	}
	if !all.Has(name) {
		return "", "", fmt.Errorf("its key %s has no entry for that in auths", keyFile)
	}
	return all.login(name)
}
