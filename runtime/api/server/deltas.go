package server

import (
	"context"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
)

// deltaView is a view of the store whose objects may travel as deltas. Only workers have one.
type deltaView interface {
	Relist(ctx context.Context, digests []byte, emit func(*rpc.ListResponse) error) error
	WatchDeltas(ctx context.Context, after store.Revision, emit func(*rpc.WatchResponse) error) error
	ExpandDelta(ctx context.Context, op *rpc.Op) ([]byte, error)
}

// followDeltas emits the messages of a watch with deltas.
func followDeltas(ctx context.Context, v deltaView, after store.Revision, emit func(*rpc.WatchResponse) error) error {
	err := v.WatchDeltas(ctx, after, func(all *rpc.WatchResponse) error {
		change := func(i int) (*rpc.Object, error) { return all.GetChanges()[i], nil }
		return emitChanges(all.GetRevision(), len(all.GetChanges()), change, func(part *rpc.WatchResponse) error {
			part.Unhurried = all.GetUnhurried()
			return emit(part)
		})
	})
	if ctx.Err() != nil {
		return watchError(ctx)
	}
	return err
}

// expandDeltas gives the operations that have a delta their JSON.
func expandDeltas(ctx context.Context, view store.Store, ops []*rpc.Op) (err error) {
	size := 0
	for i, op := range ops {
		if len(op.GetDelta()) == 0 {
			continue
		}
		worker, ok := view.(deltaView)
		if !ok || i >= store.MaxOps {
			return rpc.Invalid("%s: only workers may send deltas, and at most %d", op.GetKey().Meta(), store.MaxOps)
		}
		if op.Json, err = worker.ExpandDelta(ctx, op); err != nil {
			return err
		}
		size += len(op.GetJson())
		if err := store.CheckCommitSize(len(ops), size); err != nil {
			return err
		}
	}
	return nil
}
