package access

import (
	"context"
	"crypto/x509"
	"fmt"

	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// PasswordCaller returns the caller with a password of pki.NewPassword, who has the rights of the certificate in it. verify checks that as the TLS
// listener would.
func (a *Authorizer) PasswordCaller(ctx context.Context, name, password string, verify func(*x509.Certificate) error) (Caller, error) {
	cert, err := pki.PasswordOwner(password)
	if err == nil {
		err = verify(cert)
	}
	if err != nil {
		return Caller{}, fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	c := a.Caller(ctx, cert)
	switch {
	case c.err != nil:
		return Caller{}, c.err
	case !c.Role.IsUserRole():
		return Caller{}, fmt.Errorf("%w: passwords are for users", store.ErrForbidden)
	case name != cert.Subject.CommonName:
		return Caller{}, fmt.Errorf("%w: this password does not belong to %.100q", store.ErrForbidden, name)
	}
	return c, nil
}
