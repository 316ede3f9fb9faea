package fleet

import (
	"context"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store"
)

// Revoke removes a user of the relay from a site, if an admin of that site has signed the revocation.
func Revoke(ctx context.Context, s store.Store, site string, r relay.Revocation) error {
	users, err := revokedUsers(ctx, s, r)
	if err != nil || len(users) == 0 { // then it does not matter that the signer has left, too
		return err
	}
	admins, err := usersWithKeys(ctx, s, r.Admin)
	if err != nil {
		return err
	}
	for _, admin := range admins {
		if admin.Spec.Role == v1.RoleAdmin && r.IsSignedBy(admin.Spec.Key, site) {
			return removeUsers(store.WithAuthor(ctx, admin.Metadata.Name+" (admin) via site revoke"), s, users)
		}
	}
	return relay.Errorf(relay.Forbidden, "no admin of this site has signed the revocation")
}

func revokedUsers(ctx context.Context, s store.Store, r relay.Revocation) ([]*v1.User, error) {
	users, err := usersWithKeys(ctx, s, r.User)
	if err != nil || !r.IsConfirmed() {
		return users, err
	}
	cluster, err := s.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil || cluster.(*v1.Cluster).Spec.ID != r.Cluster { // a new cluster counts its revisions anew
		return nil, err
	}
	return slices.DeleteFunc(users, func(u *v1.User) bool { return u.Metadata.UID > r.Revision }), nil
}

func removeUsers(ctx context.Context, s store.Store, users []*v1.User) error {
	for _, u := range users {
		if _, err := s.Commit(ctx, store.DeleteOp(u)); err != nil {
			return err
		}
	}
	return nil
}

// usersWithKeys returns the Users that stand for a user of the relay. A namesake with a token of the site is none.
func usersWithKeys(ctx context.Context, s store.Store, name string) (users []*v1.User, _ error) {
	for _, local := range UserNames(name) {
		o, err := s.Get(ctx, meta.Key{Kind: v1.UserKind.Name, Name: local})
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			return nil, err
		}
		if u, ok := o.(*v1.User); ok && u.Spec.Key != "" {
			users = append(users, u)
		}
	}
	return users, nil
}
