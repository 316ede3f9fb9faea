package access

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/delta"
)

// WatchDeltas is like Watch for a worker that has its whole view at that revision. It emits the changes as deltas.
func (w workerStore) WatchDeltas(ctx context.Context, after store.Revision, emit func(*rpc.WatchResponse) error) error {
	e := deltaEncoder{node: w.node, cache: &w.feed.deltas, last: map[string][]byte{}}
	return w.feed.watch(ctx, w.node, after, func(b batch) (err error) {
		changes := make([]*rpc.Object, len(b.steps))
		for i, s := range b.steps {
			if changes[i], err = e.encode(s); err != nil {
				return err
			}
		}
		return emit(&rpc.WatchResponse{Revision: b.revision, Changes: changes, Unhurried: b.unhurried})
	})
}

// deltaEncoder encodes the changes of one watch.
type deltaEncoder struct {
	node  string
	cache *delta.Cache
	last  map[string][]byte // the object that was sent last, by kind
}

func (e deltaEncoder) encode(s step) (*rpc.Object, error) {
	x := &rpc.Object{Key: rpc.ToKey(s.key)}
	text, err := s.to.encodeFor(e.node)
	if text == nil {
		return x, err
	}
	base, err := s.from.encodeFor(e.node)
	if err != nil {
		return nil, err
	}
	similar := base == nil
	if similar {
		base = delta.Similar(s.key.Name, e.last[s.key.Kind])
	}
	e.last[s.key.Kind] = text
	if d := e.cache.Make(base, text); len(d) < len(text) {
		x.Delta, x.Similar = d, similar
	} else {
		x.Json = text
	}
	return x, nil
}

// ExpandDelta returns the JSON of an operation that has a delta. Only what the worker sees can be its base.
func (w workerStore) ExpandDelta(ctx context.Context, op *rpc.Op) ([]byte, error) {
	key := op.GetKey().Meta()
	o, err := w.baseOf(ctx, op)
	if err != nil {
		return nil, err
	}
	if o = visibleTo(w.node, o); o == nil {
		return nil, rpc.Invalid("%s: %v", key, delta.ErrMismatch)
	}
	base, err := meta.Encode(o)
	if err != nil {
		return nil, err
	}
	if op.GetSimilar() != "" {
		base = delta.Similar(key.Name, base)
	}
	text, err := delta.Apply(base, op.GetDelta(), store.MaxObject)
	if err != nil {
		return nil, rpc.Invalid("%s: %v", key, err)
	}
	return text, nil
}

// baseOf returns the object to which the delta of an operation refers, or nil.
func (w workerStore) baseOf(ctx context.Context, op *rpc.Op) (meta.Object, error) {
	key, guard := op.GetKey().Meta(), op.GetGuard()
	if !slices.Contains(w.kinds, key.Kind) {
		return nil, fmt.Errorf("%s: %w", key, store.ErrForbidden)
	}
	if name := op.GetSimilar(); name != "" {
		return w.feed.get(meta.Key{Kind: key.Kind, Name: name}), nil
	}
	old, err := w.replaced(ctx, store.Op{Key: key, Guard: guard})
	switch {
	case errors.Is(err, store.ErrNotFound):
		return nil, &store.ConflictError{Key: key, Want: guard, Have: store.Absent}
	case err == nil && old.Meta().Revision != guard:
		return nil, &store.ConflictError{Key: key, Want: guard, Have: old.Meta().Revision}
	}
	return old, err
}
