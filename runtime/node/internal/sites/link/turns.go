package link

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/listwatch"
	"warren.io/warren/runtime/internal/retry"
	"warren.io/warren/runtime/internal/sites/batches"
	"warren.io/warren/runtime/store"
)

// turns passes the relay's answers on to the leader, which decides whether a node reboots. It implements relay.Turns.
type turns struct{ local, store store.Store }

func (t turns) Store(ctx context.Context, a batches.Answer) error {
	const attempts = 5
	return retry.OnConflict(attempts, func() error {
		o, err := t.store.Get(ctx, meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName})
		if err != nil {
			return err
		}
		if r := meta.CloneOf(o.(*v1.Relay)); batches.StoreAnswer(r, a) {
			_, err = t.store.Commit(ctx, store.UpdateOp(r))
		}
		return err
	})
}

func (t turns) GrantAll(ctx context.Context) {
	listwatch.Follow(ctx, t.local, v1.RelayKind.Name, retryInterval, func(_ string, o meta.Object) {
		r, _ := o.(*v1.Relay)
		if request := batches.SiteOf(r).Request(time.Now()); request.Phase == batches.Asking {
			persist(ctx, func() error { return t.Store(ctx, batches.Answer{Number: request.Number, Verdict: batches.Go}) })
		}
	}, func() {})
}
