// Package browsers ends the logins of browsers together with the published page. A browser keeps its key for the page's
// origin, so whatever answers there afterwards can read it.
package browsers

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/listwatch"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// maxAttempts are needed if users log in or out at the same time.
const maxAttempts = 10

// Store is a manager's store below all of its writers. The commit that takes a host from the page also removes the keys
// of all browsers. A controller would come too late, and miss a host that is given away and taken back.
type Store struct{ store.Store }

// ListRaw implements store.RawLister.
func (s Store) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, s.Store, kinds...)
}

type hostKey struct{}

// AtHost returns the context for a login through the page at a host. Its commit needs that page, whose process may
// have outlived it.
func AtHost(ctx context.Context, host string) context.Context {
	return context.WithValue(ctx, hostKey{}, host)
}

// Commit implements store.Store.
func (s Store) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if host, isLogin := ctx.Value(hostKey{}).(string); isLogin {
		return s.commitLogin(ctx, host, ops)
	}
	ends, err := s.takesHost(ctx, ops)
	if err != nil {
		return 0, err
	}
	if !ends {
		return s.Store.Commit(ctx, ops...)
	}
	rev, err := s.commitWithLogouts(ctx, ops)
	// What is left are logins since the users were read, and those for which the commit had no room.
	for last := rev; err == nil && last != 0; {
		if last, err = s.commitWithLogouts(context.WithoutCancel(ctx), nil); err != nil {
			err = fmt.Errorf("%w: the page has lost its host, but browsers may still be logged in: %s", store.ErrUnknown, err.Error())
		}
	}
	return rev, err
}

func (s Store) commitLogin(ctx context.Context, host string, ops []store.Op) (store.Revision, error) {
	all, _, err := listwatch.List[*v1.Ingress](ctx, s.Store, v1.IngressKind.Name)
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(all, func(i *v1.Ingress) bool { return pageHost(i) == host })
	if i < 0 {
		return 0, fmt.Errorf("%w: the page is no longer published at this address", store.ErrForbidden)
	}
	return s.Store.Commit(ctx, append(slices.Clip(ops), store.Op{Verb: store.Check, Key: all[i].Key(), Guard: all[i].Metadata.Revision})...)
}

// pageHost returns the host at which an object, which may be nil, serves the page of this cluster, or "".
func pageHost(o meta.Object) string {
	i, ok := o.(*v1.Ingress)
	if !ok || i.Spec.UIHost() == "" || !i.Metadata.Deleted.IsZero() {
		return ""
	}
	if slices.ContainsFunc(i.Spec.Rules, func(r v1.IngressRule) bool { return r.UI != nil && r.UI.Relay != "" }) {
		return ""
	}
	return i.Spec.UIHost()
}

// takesHost reports whether a host that has the page would not have it after a commit.
func (s Store) takesHost(ctx context.Context, ops []store.Op) (bool, error) {
	for _, op := range ops {
		if op.Key.Kind != v1.IngressKind.Name || op.Verb == store.Check || op.Guard == store.Absent {
			continue
		}
		old, err := listwatch.Find(ctx, s.Store, op.Key)
		if err != nil {
			return false, err
		}
		host := pageHost(old)
		keeps := func(op store.Op) bool { return op.Verb == store.Put && pageHost(op.Object) == host }
		if host != "" && !slices.ContainsFunc(ops, keeps) {
			return true, nil
		}
	}
	return false, nil
}

// commitWithLogouts adds as many logouts as fit. It returns 0 if there is nothing to commit.
func (s Store) commitWithLogouts(ctx context.Context, ops []store.Op) (store.Revision, error) {
	for attempt := 1; ; attempt++ {
		all, err := s.withLogouts(ctx, ops)
		if err != nil || len(all) == 0 {
			return 0, err
		}
		rev, err := s.Store.Commit(ctx, all...)
		conflict, ok := errors.AsType[*store.ConflictError](err)
		isOurs := ok && !slices.ContainsFunc(ops, func(op store.Op) bool { return op.Key == conflict.Key })
		if !isOurs || attempt == maxAttempts {
			return rev, err
		}
	}
}

func (s Store) withLogouts(ctx context.Context, ops []store.Op) ([]store.Op, error) {
	users, _, err := listwatch.List[*v1.User](ctx, s.Store, v1.UserKind.Name)
	if err != nil {
		return nil, err
	}
	all := slices.Clone(ops)
	for _, u := range users {
		u = meta.CloneOf(u)
		if !pki.LogOutBrowsers(u) {
			continue
		}
		i := slices.IndexFunc(ops, func(op store.Op) bool { return op.Key == u.Key() })
		switch {
		case i < 0 && len(all) < store.MaxUserOps:
			all = append(all, store.UpdateOp(u))
		case i >= 0 && ops[i].Verb == store.Put:
			all[i].Object = ops[i].Object.Clone()
			pki.LogOutBrowsers(all[i].Object.(*v1.User))
		}
	}
	return all, nil
}
