package client_test

import (
	"context"
	"errors"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// outdated is the store of a manager without a majority.
type outdated struct{ store.Store }

func (outdated) report(ctx context.Context) error {
	if store.NeedsMajority(ctx) {
		return store.ErrUnavailable
	}
	store.ReportStale(ctx, store.Stale{Node: "m1", Reason: errors.New("no quorum")})
	return nil
}

func (o outdated) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if err := o.report(ctx); err != nil {
		return nil, err
	}
	return o.Store.Get(ctx, key)
}

func (o outdated) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	if err := o.report(ctx); err != nil {
		return nil, 0, err
	}
	return o.Store.List(ctx)
}

func served(t *testing.T, s store.Store) (target string) {
	return onUnix(t, server.Config{Store: s}).Target()
}

func TestStaleReadMovesToMajority(t *testing.T) {
	cluster, late := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Service]("late")
	cutOff, current := served(t, outdated{memstore.New(cluster)}), served(t, memstore.New(cluster, late))
	for _, needed := range []bool{false, true} {
		ctx := store.WithStaleHandler(store.WithMajority(t.Context(), needed), func(s store.Stale) { t.Errorf("reported %v", s) })
		if _, err := anyOf(t, cutOff, current).Get(ctx, late.Key()); err != nil {
			t.Errorf("majority needed = %t: Get: %v", needed, err)
		}
		if all, _, err := anyOf(t, cutOff, "127.0.0.1:1", current).List(ctx); err != nil || len(all) != 2 {
			t.Errorf("majority needed = %t: List = %v, %v; want two objects", needed, all, err)
		}
	}
}

func TestStaleReadWithoutMajority(t *testing.T) {
	web := meta.New[v1.Service]("web")
	s := anyOf(t, served(t, outdated{memstore.New(web)}), "127.0.0.1:1")
	reports := 0
	ctx := store.WithStaleHandler(t.Context(), func(store.Stale) { reports++ })
	if all, _, err := s.List(ctx); err != nil || len(all) != 1 || reports != 1 {
		t.Errorf("List = %v, %v with %d reports; want the stale answer, and one report", all, err, reports)
	}
	_, err := s.Get(store.WithMajority(ctx, true), meta.Key{Kind: v1.ServiceKind.Name, Name: "late"})
	if !errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrNotFound) {
		t.Errorf("Get that needs a majority: %v, want only ErrUnavailable", err)
	}
}
