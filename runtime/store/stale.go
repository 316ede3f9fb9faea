package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// Stale says that an answer may be outdated.
type Stale struct {
	Node   string        // that answers alone
	Age    time.Duration // it does not know what has happened since
	Reason error
}

// String describes it for people.
func (s Stale) String() string {
	return fmt.Sprintf("%s is answering from its own copy, as of %s ago: %v", s.Node, s.Age.Round(time.Second), s.Reason)
}

type staleKey struct{}

// WithStaleHandler returns a context in which reads call f if their answer may be outdated.
func WithStaleHandler(ctx context.Context, f func(Stale)) context.Context {
	return context.WithValue(ctx, staleKey{}, f)
}

// ReportStale calls the handler of a context, if there is one.
func ReportStale(ctx context.Context, s Stale) {
	if f, ok := ctx.Value(staleKey{}).(func(Stale)); ok {
		f(s)
	}
}

type majorityKey struct{}

// WithMajority returns a context that says whether a majority of the managers has to confirm each read. Such a read
// waits for an election, and fails with ErrUnavailable where another read would be stale. It is for reads that decide
// what is written, or that nothing has to be.
func WithMajority(ctx context.Context, needed bool) context.Context {
	return context.WithValue(ctx, majorityKey{}, needed)
}

// NeedsMajority reports what WithMajority has set.
func NeedsMajority(ctx context.Context) bool {
	needed, _ := ctx.Value(majorityKey{}).(bool)
	return needed
}

// Fallback is a store that reads from Local while the other one is unavailable, and reports that to the handler of WithStaleHandler.
// It does not do so for a read that NeedsMajority.
type Fallback struct {
	Store       // the main one
	Local Store // available alone
	// Stale returns what is reported.
	Stale func(why error) Stale
	// CheckLeader is called after Patience without an answer. It fails if none can be expected.
	CheckLeader func(ctx context.Context) error
	Patience    time.Duration
}

// Get implements Store.
func (f *Fallback) Get(ctx context.Context, key meta.Key) (o meta.Object, err error) {
	if NeedsMajority(ctx) {
		return f.Store.Get(ctx, key)
	}
	err = f.try(ctx, func(ctx context.Context) (err error) {
		o, err = f.Store.Get(ctx, key)
		return err
	})
	if !errors.Is(err, ErrUnavailable) {
		return o, err
	}
	if o, local := f.Local.Get(ctx, key); local == nil || errors.Is(local, ErrNotFound) {
		ReportStale(ctx, f.Stale(err))
		return o, local
	}
	return nil, err
}

// List implements Store.
func (f *Fallback) List(ctx context.Context) ([]meta.Object, Revision, error) {
	return listWithFallback(ctx, f, Store.List)
}

// ListRaw implements RawLister.
func (f *Fallback) ListRaw(ctx context.Context, kinds ...string) ([]RawObject, Revision, error) {
	return listWithFallback(ctx, f, func(s Store, ctx context.Context) ([]RawObject, Revision, error) { return ListRaw(ctx, s, kinds...) })
}

func listWithFallback[T any](ctx context.Context, f *Fallback, list func(Store, context.Context) ([]T, Revision, error)) (all []T, rev Revision, err error) {
	if NeedsMajority(ctx) {
		return list(f.Store, ctx)
	}
	err = f.try(ctx, func(ctx context.Context) (err error) {
		all, rev, err = list(f.Store, ctx)
		return err
	})
	if !errors.Is(err, ErrUnavailable) {
		return all, rev, err
	}
	if all, rev, local := list(f.Local, ctx); local == nil {
		ReportStale(ctx, f.Stale(err))
		return all, rev, nil
	}
	return nil, 0, err
}

// try reads, and gives up if CheckLeader fails: while a leader is being elected, nobody answers for a second.
func (f *Fallback) try(ctx context.Context, read func(context.Context) error) error {
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- read(inner) }()
	patience := time.NewTimer(f.Patience)
	defer patience.Stop()
	select {
	case err := <-done:
		return err
	case <-patience.C:
	}
	doubt := make(chan error, 1)
	go func() { doubt <- f.CheckLeader(inner) }()
	select {
	case err := <-done:
		return err
	case why := <-doubt:
		if why == nil {
			return <-done
		}
		cancel()
		if err := <-done; err == nil || ctx.Err() != nil {
			return err
		}
		return fmt.Errorf("%w: %w", ErrUnavailable, why)
	}
}
