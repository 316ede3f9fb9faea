package etcdstore

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/runtime/store"
)

// errFatal is the result of a call whose goroutine etcd has ended.
var errFatal = errors.New("etcd has failed")

// untilStalled calls Options.UntilStalled if it is set.
func (s *Store) untilStalled() context.Context {
	if s.options.UntilStalled == nil {
		return context.Background()
	}
	return s.options.UntilStalled()
}

// unlessStalled returns the result of a call, or gives it up when the member stalls. A call that waits for the
// database ignores its context, so it runs in its own goroutine.
func unlessStalled[T any](ctx context.Context, s *Store, call func(context.Context) (*T, error)) (*T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var result *T
	err := errFatal
	responsive, done := s.untilStalled(), make(chan struct{})
	go func() {
		defer close(done)
		result, err = call(ctx)
	}()
	select {
	case <-done:
		return result, err
	case <-responsive.Done():
		return nil, context.Cause(responsive)
	}
}

// get reads from etcd, unless the member stalls.
func (s *Store) get(ctx context.Context, key string, how ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	return unlessStalled(ctx, s, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return s.client.Get(ctx, key, how...)
	})
}

// watchUntilStalled ends a watch when the member stalls: its silence would mean that nothing changes.
func (s *Store) watchUntilStalled(ctx context.Context, after store.Revision, send func(store.Batch) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responsive := s.untilStalled()
	defer context.AfterFunc(responsive, cancel)()
	err := s.watch(ctx, after, send)
	if cause := context.Cause(responsive); cause != nil {
		return fmt.Errorf("watch: %w: %w", store.ErrUnavailable, cause)
	}
	return err
}
