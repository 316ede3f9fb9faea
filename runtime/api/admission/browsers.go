package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// This file ends the logins of browsers together with the published page. A browser keeps its key for the page's
// origin, so whatever answers there afterwards can read it. Keys at a relay are out of reach, so their host is closed instead.

// maxBrowserAttempts are needed if users log in or out at the same time.
const maxBrowserAttempts = 10

// annotationLink on a Token has the host of the page that it is a link to.
const annotationLink = "warren.io/link-to"

// Browsers is a manager's store below all of its writers. The commit that takes a host from the page also removes the keys
// and links of all browsers. A controller would come too late, and miss a host that is given away and taken back.
type Browsers struct{ store.Store }

// ListRaw implements store.RawLister.
func (s Browsers) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, s.Store, kinds...)
}

type hostKey struct{}

// BrowsersAtHost returns the context for a login through the page at a host, or for making a link to it. Its commit needs that
// page, whose process may have outlived it.
func BrowsersAtHost(ctx context.Context, host string) context.Context {
	return context.WithValue(ctx, hostKey{}, host)
}

// Commit implements store.Store.
func (s Browsers) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if host, ok := ctx.Value(hostKey{}).(string); ok {
		return s.commitAtHost(ctx, host, ops)
	}
	all, err := s.changesOf(ctx, ops)
	if err != nil {
		return 0, err
	}
	if len(all) == 0 {
		return s.Store.Commit(ctx, ops...)
	}
	endsLogins := len(all.lostHosts(clusterHost)) > 0
	rev, err := s.commitCompleted(ctx, ops, all, endsLogins)
	// What is left are logins and links since they were read, and those for which the commit had no room.
	for last := rev; endsLogins && err == nil && last != 0; {
		if last, err = s.commitCompleted(context.WithoutCancel(ctx), nil, nil, true); err != nil {
			err = fmt.Errorf("%w: the page has lost its host, but browsers may still be logged in: %v", store.ErrUnknown, err)
		}
	}
	return rev, err
}

func (s Browsers) commitAtHost(ctx context.Context, host string, ops []store.Op) (store.Revision, error) {
	all, _, err := store.ListOf[*v1.Ingress](ctx, s.Store, v1.IngressKind.Name)
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(all, func(i *v1.Ingress) bool { return clusterHost(i) == host })
	if i < 0 || host == "" {
		return 0, fmt.Errorf("%w: the page is no longer published at this address", store.ErrForbidden)
	}
	ops = slices.Clone(ops)
	for i, op := range ops {
		if op.Key.Kind == v1.TokenKind.Name && op.Verb == store.Put && op.Guard == store.Absent {
			ops[i].Object = op.Object.Clone()
			ops[i].Object.Meta().Annotate(annotationLink, host)
		}
	}
	return s.Store.Commit(ctx, append(ops, store.Op{Verb: store.Check, Key: all[i].Key(), Guard: all[i].Metadata.Revision})...)
}

// commitCompleted adds the closed hosts, and as many logouts as fit. It returns 0 if there is nothing to commit.
func (s Browsers) commitCompleted(ctx context.Context, ops []store.Op, changed pageChanges, endsLogins bool) (store.Revision, error) {
	for attempt := 1; ; attempt++ {
		all, err := s.withClosedHosts(ctx, ops, changed)
		if err == nil && endsLogins {
			all, err = s.withLogouts(ctx, all)
		}
		if err == nil && endsLogins {
			all, err = s.withoutLinks(ctx, all)
		}
		if err != nil || len(all) == 0 {
			return 0, err
		}
		rev, err := s.Store.Commit(ctx, all...)
		conflict, ok := errors.AsType[*store.ConflictError](err)
		isOurs := ok && !slices.ContainsFunc(ops, func(op store.Op) bool { return op.Key == conflict.Key })
		if !isOurs || attempt == maxBrowserAttempts {
			return rev, err
		}
	}
}

// withoutLinks deletes the links that can still be used, since a click would hand their tokens to whatever answers.
func (s Browsers) withoutLinks(ctx context.Context, ops []store.Op) ([]store.Op, error) {
	tokens, _, err := store.ListOf[*v1.Token](ctx, s.Store, v1.TokenKind.Name)
	all := slices.Clone(ops)
	for _, t := range tokens {
		isUsable := t.Metadata.Annotations[annotationLink] != "" && !v1.TokenUsedUp(t)
		isWritten := slices.ContainsFunc(ops, func(op store.Op) bool { return op.Key == t.Key() })
		if isUsable && !isWritten && len(all) < store.MaxUserOps {
			all = append(all, store.DeleteOp(t))
		}
	}
	return all, err
}

func (s Browsers) withLogouts(ctx context.Context, ops []store.Op) ([]store.Op, error) {
	users, _, err := store.ListOf[*v1.User](ctx, s.Store, v1.UserKind.Name)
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
