package pki

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// Login logs a user in: it counts the use of the token and creates the User in one commit. With a token for a certain user, an existing
// user gets a new key and the old one ends. If the answer is lost, the user can ask again with the same key, which costs no further use.
// Without a token, the key has to be the one in the spec of the User.
func (d *Issuer) Login(ctx context.Context, text, name string, csr []byte) (cert []byte, u *v1.User, err error) {
	if text == "" {
		return d.loginWithKey(ctx, name, csr)
	}
	return d.loginWithToken(ctx, text, name, csr, false)
}

func (d *Issuer) loginWithToken(ctx context.Context, text, name string, csr []byte, inBrowser bool) (cert []byte, u *v1.User, err error) {
	token, err := ParseToken(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	key, err := publicKeyOf(csr)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: certificate request: %w", store.ErrForbidden, err)
	}
	if err := d.checkCurrent(ctx); err != nil {
		return nil, nil, err
	}
	ctx = store.WithAuthor(ctx, "token "+token.ID)
	err = store.RetryOnConflict(1+maxRetries, func() (err error) {
		u, err = d.admitUser(ctx, token, name, key, inBrowser)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	cert, err = d.signCertificate(u.Metadata.Name, u.Spec.Role, key)
	return cert, u, err
}

// admitUser checks the token and the name, and records both.
func (d *Issuer) admitUser(ctx context.Context, token Token, name string, key *ecdsa.PublicKey, inBrowser bool) (*v1.User, error) {
	t, err := d.findToken(ctx, token)
	if err != nil {
		return nil, err
	}
	if name, err = loginName(t, name); err != nil {
		return nil, err
	}
	id, err := keyFingerprint(key)
	if err != nil {
		return nil, err
	}
	old, err := d.findUser(ctx, name)
	switch {
	case err != nil && !errors.Is(err, store.ErrNotFound):
		return nil, err
	case err == nil && HasKey(old, id, d.now()):
		return old, nil
	case err == nil && t.Spec.User == "":
		return nil, fmt.Errorf("%w: there is already a user %q in this cluster\ntry: --user and another name; or a token for that user, from warrenctl token create --user %s", store.ErrForbidden, name, name)
	}
	if err := d.checkAuthor(ctx, t); err != nil {
		return nil, err
	}
	used, err := countUse(t)
	if err != nil {
		return nil, err
	}
	now := d.now().UTC()
	u, op := meta.New[v1.User](name), store.CreateOp
	u.Metadata.Created, u.Metadata.Generation = now, 1
	if old != nil {
		u, op = old.Clone().(*v1.User), store.UpdateOp
	}
	before := meta.CloneOf(u)
	u.Spec = v1.UserSpec{Role: t.Spec.Role, Project: t.Spec.Project}
	policy.KeepProject(before, u)
	// A stored technician without a project must not get all of them by default.
	if staysTechnician := before.Spec.Role == v1.RoleTechnician && u.Spec.Role == v1.RoleTechnician; !staysTechnician {
		u.Spec.Default()
	}
	if inBrowser {
		if err := checkLink(old, u); err != nil {
			return nil, err
		}
		u.Spec.Key = before.Spec.Key
		addSession(u, v1.UserSession{Key: id, Began: now, Expires: now.Add(linkSession)}, now)
	} else {
		u.Status = v1.UserStatus{Identity: id, LoggedIn: now, Signer: pinOf(d.ca.cert.Raw)}
		if isFirstKey := UserKey(before) == ""; isFirstKey && checkLink(old, u) == nil { // otherwise a machine may be lost, with its browser
			u.Status.Sessions = before.Status.Sessions
		}
	}
	if u.Spec != before.Spec {
		u.Metadata.Generation++
	}
	noteInviter(u, t)
	_, err = d.store.Commit(ctx, store.UpdateOp(used), op(u))
	return u, err
}

// loginName returns the name of the user who logs in with a token.
func loginName(t *v1.Token, name string) (string, error) {
	switch {
	case !t.Spec.Role.IsUserRole():
		return "", fmt.Errorf("%w: token %s is for a machine that joins as %s, not for a user\ntry: warrenctl token create --role viewer", store.ErrForbidden, t.Metadata.Name, t.Spec.Role)
	case t.Spec.User != "" && name != "" && name != t.Spec.User:
		return "", fmt.Errorf("%w: token %s is for the user %q\ntry: the same command without --user", store.ErrForbidden, t.Metadata.Name, t.Spec.User)
	case t.Spec.User != "":
		return t.Spec.User, nil
	case name == "":
		return "", fmt.Errorf("%w: token %s does not name a user\ntry: the same command with --user NAME", store.ErrForbidden, t.Metadata.Name)
	case name == v1.AdminName:
		return "", fmt.Errorf("%w: %q is reserved for the key that the first manager created\ntry: --user with another name", store.ErrForbidden, name)
	}
	if why := meta.CheckName(name); why != "" {
		return "", fmt.Errorf("%w: the user's name %s", store.ErrForbidden, why)
	}
	return name, nil
}

func (d *Issuer) findUser(ctx context.Context, name string) (*v1.User, error) {
	o, err := d.store.Get(ctx, meta.Key{Kind: v1.UserKind.Name, Name: name})
	if err != nil {
		return nil, err
	}
	return o.(*v1.User), nil
}

// RenewUser issues a new certificate to a user who has shown one, for the key with which he logged in.
func (d *Issuer) RenewUser(ctx context.Context, name string, csr []byte) ([]byte, error) {
	key, err := publicKeyOf(csr)
	if err != nil {
		return nil, fmt.Errorf("%w: certificate request: %w", store.ErrForbidden, err)
	}
	if err := d.checkCurrent(ctx); err != nil {
		return nil, err
	}
	u, err := d.findUser(ctx, name)
	if err != nil {
		return nil, err
	}
	if id, err := keyFingerprint(key); err != nil || UserKey(u) != id {
		return nil, fmt.Errorf("%w: renew certificate of user %s: the key is not the one used to log in", store.ErrForbidden, name)
	}
	cert, err := d.signUser(u, key)
	if err != nil {
		return nil, err
	}
	if signer := pinOf(d.ca.cert.Raw); u.Status.Signer != signer {
		next := u.Clone().(*v1.User)
		next.Status.Signer = signer
		if _, err := d.store.Commit(ctx, store.UpdateOp(next)); err != nil {
			return nil, err
		}
	}
	return cert, nil
}
