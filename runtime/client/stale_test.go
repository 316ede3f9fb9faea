package client_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// outdated is the store of a manager before 0.2.6, which gives stale answers whatever the caller asks for.
type outdated struct {
	store.Store
	staleAnswers *atomic.Int32 // that are still to come
}

func newOutdated(s store.Store, staleAnswers int32) outdated {
	o := outdated{s, new(atomic.Int32)}
	o.staleAnswers.Store(staleAnswers)
	return o
}

func (o outdated) report(ctx context.Context) {
	if o.staleAnswers.Add(-1) >= 0 {
		store.ReportStale(ctx, store.Stale{Node: "m1", Reason: errors.New("no quorum")})
	}
}

func (o outdated) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	o.report(ctx)
	return o.Store.Get(ctx, key)
}

func (o outdated) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	o.report(ctx)
	return o.Store.List(ctx)
}

func served(t *testing.T, s store.Store) (target string) {
	return onUnix(t, server.Config{Store: s}).Target()
}

func TestStaleReadMovesToMajority(t *testing.T) {
	cluster, late := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Service]("late")
	cutOff, current := served(t, newOutdated(memstore.New(cluster), 1000)), served(t, memstore.New(cluster, late))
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
	s := anyOf(t, served(t, newOutdated(memstore.New(web), 1000)), "127.0.0.1:1")
	reports := 0
	ctx := store.WithStaleHandler(t.Context(), func(store.Stale) { reports++ })
	if all, _, err := s.List(ctx); err != nil || len(all) != 1 || reports != 1 {
		t.Errorf("List = %v, %v with %d reports; want the stale answer, and one report", all, err, reports)
	}
	_, err := s.Get(store.WithMajority(ctx, true), meta.Key{Kind: v1.ServiceKind.Name, Name: "late"})
	if !errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrNotFound) {
		t.Errorf("Get that needs a majority: %v, want only ErrUnavailable", err)
	}
	elects := anyOf(t, served(t, newOutdated(memstore.New(web), 2)))
	if _, err := elects.Get(store.WithMajority(ctx, true), web.Key()); err != nil || reports != 1 {
		t.Errorf("Get during an election: %v with %d reports", err, reports)
	}
}
