package sites

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/batches"
	"warren.io/warren/runtime/store"
)

// storeTurn passes the relay's answer on to the leader, which decides whether a node reboots.
func (c *connector) storeTurn(ctx context.Context, a batches.Answer) error {
	const attempts = 5
	return store.RetryOnConflict(attempts, func() error {
		o, err := c.Store.Get(ctx, meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName})
		if err != nil {
			return err
		}
		if r := meta.CloneOf(o.(*v1.Relay)); batches.StoreAnswer(r, a) {
			_, err = c.Store.Commit(ctx, store.UpdateOp(r))
		}
		return err
	})
}
