package etcdstore

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/runtime/store"
)

// readAttempts is how often a read is sent if the leader changes.
const readAttempts = 3

// awaitLeader calls Options.AwaitLeader if it is set.
func (s *Store) awaitLeader(ctx context.Context) (context.Context, func(), error) {
	if s.options.AwaitLeader == nil {
		return ctx, func() {}, nil
	}
	return s.options.AwaitLeader(ctx)
}

// fetch reads from a majority, or from this member in a local store and behind a barrier.
func (s *Store) fetch(ctx context.Context, key string, how ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	barrier := store.BarrierOf(ctx)
	if s.local || barrier.Passed.Load() {
		resp, err := s.get(ctx, key, append(how, clientv3.WithSerializable())...)
		if err != nil {
			return nil, readError(err)
		}
		return resp, nil
	}
	for attempt := 1; ; attempt++ {
		resp, err := s.fetchOnce(ctx, key, how...)
		if err == nil {
			barrier.Passed.Store(true)
		}
		isOvertaken := errors.Is(err, rpctypes.ErrLeaderChanged) || errors.As(err, new(abandonedRead))
		if !isOvertaken || attempt == readAttempts {
			return resp, err
		}
	}
}

// abandonedRead is the error of a read that AwaitLeader has ended. The next leader may answer it.
type abandonedRead struct{ error }

func (e abandonedRead) Unwrap() error { return e.error }

func (s *Store) fetchOnce(ctx context.Context, key string, how ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	attended, release, err := s.awaitLeader(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	resp, err := s.get(attended, key, how...)
	if err != nil && abandoned(ctx, attended) {
		return nil, abandonedRead{fmt.Errorf("%w: %w", store.ErrUnavailable, context.Cause(attended))}
	}
	if err != nil {
		return nil, readError(err)
	}
	return resp, nil
}

// submit sends a transaction.
func (s *Store) submit(ctx context.Context, t *txn) (*clientv3.TxnResponse, error) {
	attended, release, err := s.awaitLeader(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	wrote := len(t.writes) > 0
	resp, err := unlessStalled(attended, s, func(ctx context.Context) (*clientv3.TxnResponse, error) {
		return s.client.Txn(ctx).If(t.compares...).Then(t.writes...).Else(t.reads...).Commit()
	})
	switch {
	case err == nil:
		return resp, nil
	case abandoned(ctx, attended) && wrote:
		// Not wrapped: the cause is ErrUnavailable, which means that nothing was done, and that is unknown here.
		return nil, fmt.Errorf("%w: %v", store.ErrUnknown, context.Cause(attended))
	case abandoned(ctx, attended):
		return nil, fmt.Errorf("%w: %w", store.ErrUnavailable, context.Cause(attended))
	}
	return nil, writeError(err, wrote)
}

// abandoned reports whether AwaitLeader has ended the call, and not the caller.
func abandoned(ctx, attended context.Context) bool { return ctx.Err() == nil && attended.Err() != nil }
