package pki

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// SignOn logs in a person for whom an identity provider vouches. identify returns that user for the fingerprint of the
// key in the request. The key replaces the person's own, unless it is that of a browser.
func (d *Issuer) SignOn(ctx context.Context, csr []byte, inBrowser bool, identify func(key string) (*v1.User, error)) ([]byte, *v1.User, error) {
	key, err := publicKeyOf(csr)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: certificate request: %w", store.ErrForbidden, err)
	}
	id, err := keyFingerprint(key)
	if err != nil {
		return nil, nil, err
	}
	u, err := identify(id)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	if err := d.checkCurrent(ctx); err != nil {
		return nil, nil, err
	}
	u.Metadata.Created, u.Metadata.Generation = d.now().UTC(), 1
	ctx = store.WithAuthor(ctx, u.Metadata.Name)
	if err := store.RetryOnConflict(1+maxRetries, func() error { return d.recordSession(ctx, u, id, inBrowser) }); err != nil {
		return nil, nil, err
	}
	cert, err := d.signCertificate(u.Metadata.Name, u.Spec.Role, key)
	return cert, u, err
}

func (d *Issuer) recordSession(ctx context.Context, u *v1.User, key string, inBrowser bool) error {
	old, err := d.findUser(ctx, u.Metadata.Name)
	if errors.Is(err, store.ErrNotFound) {
		return d.createPerson(ctx, d.withSignOn(u, u.Status.SignOn, key, inBrowser))
	}
	if err != nil {
		return err
	}
	was, is := old.Status.SignOn, u.Status.SignOn
	isAnother := was != nil && (was.Issuer != is.Issuer || was.Subject != is.Subject)
	switch {
	case old.Spec.Role != v1.RoleSignOn, isAnother:
		return fmt.Errorf("%w: the name %s belongs to another user of this cluster\n"+
			"try: ask an administrator for warrenctl user rm %[2]s", store.ErrForbidden, u.Metadata.Name)
	case was != nil && is.Issued.Before(was.Issued): // it may have groups that the person has lost
		return overtaken(u)
	}
	_, err = d.store.Commit(ctx, store.UpdateOp(d.withSignOn(old, is, key, inBrowser)))
	return err
}

// createPerson creates a user in place of the one that the same person had under another name, such as an earlier email
// address. The sessions of that one end, since they could have groups that the person has lost.
func (d *Issuer) createPerson(ctx context.Context, u *v1.User) error {
	all, _, err := store.ListRaw(ctx, d.store, v1.UserKind.Name)
	if err != nil {
		return err
	}
	ops, is := []store.Op{store.CreateOp(u)}, u.Status.SignOn
	for _, raw := range all {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil || o.Key() == u.Key() { // a damaged user has no session, and a new one of this name is a conflict
			continue
		}
		switch was := o.(*v1.User).Status.SignOn; {
		case was == nil, was.Issuer != is.Issuer, was.Subject != is.Subject:
		case is.Issued.Before(was.Issued):
			return overtaken(u)
		default:
			ops = append(ops, store.DeleteOp(o))
		}
	}
	_, err = d.store.Commit(ctx, ops...)
	return err
}

func overtaken(u *v1.User) error {
	return fmt.Errorf("%w: %s has logged in with a later ID token", store.ErrForbidden, u.Metadata.Name)
}

// withSignOn returns a copy of a user after a login. Each key has a session of its own, which no other login prolongs.
func (d *Issuer) withSignOn(u *v1.User, is *v1.SignOnSession, key string, inBrowser bool) *v1.User {
	u = meta.CloneOf(u)
	if was := u.Status.SignOn; was == nil || was.ClientID != is.ClientID { // its keys must not become valid again
		u.Status = v1.UserStatus{}
	}
	if !inBrowser {
		u.Status.SetSessions(slices.DeleteFunc(u.Status.Sessions.List(), func(s v1.UserSession) bool { return s.Key == u.Status.Identity }))
		u.Status.Identity, u.Status.Signer = key, pinOf(d.ca.cert.Raw)
	}
	u.Status.SignOn = is
	addSession(u, v1.UserSession{Key: key, Began: is.Issued, Expires: is.Expires}, d.now().UTC())
	return u
}
