package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/delta"
)

// WithDeltas returns the store for a worker that keeps a copy of all that it sees. From a list and its watch on, objects
// travel as deltas in both directions.
func (s *Store) WithDeltas() store.Store { return &deltaStore{Store: s} }

type deltaStore struct {
	*Store
	listed  atomic.Pointer[bases] // until a watch takes them
	watched atomic.Pointer[bases]
}

// bases are the objects that both ends of a watch have.
type bases struct {
	listedAt store.Revision

	mu       sync.Mutex
	received map[meta.Key]version
	last     map[string]version   // received on the present stream, by kind
	written  map[meta.Key]version // by the last commit, which the watch may not show yet
}

// version is an object, with its JSON if that was kept.
type version struct {
	object meta.Object
	json   []byte
}

func (v version) is(rev store.Revision) bool {
	return v.object != nil && v.object.Meta().Revision == rev
}

func (v version) text() []byte {
	if v.json != nil || v.object == nil {
		return v.json
	}
	text, _ := meta.Encode(v.object) // the checksum of a delta detects a wrong base
	return text
}

// List implements store.Store.
func (s *deltaStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	all, rev, err := s.Store.List(ctx)
	if err != nil {
		return nil, 0, err
	}
	s.setBases(all, rev)
	return all, rev, nil
}

// setBases keeps a list for the watch that follows it.
func (s *deltaStore) setBases(all []meta.Object, rev store.Revision) {
	b := &bases{listedAt: rev, received: make(map[meta.Key]version, len(all))}
	for _, o := range all {
		b.received[o.Key()] = version{object: o}
	}
	s.listed.Store(b)
}

// Watch implements store.Store.
func (s *deltaStore) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	b := s.listed.Swap(nil)
	if b == nil || b.listedAt != after {
		return s.Store.Watch(ctx, after)
	}
	s.watched.Store(b)
	return s.batches(ctx, after, func(after store.Revision, emit func(store.Batch) error) error {
		return s.watchDeltas(ctx, b, after, emit)
	})
}

// watchDeltas opens another stream if a delta does not match: what that one has missed needs no earlier version. If
// that does not help, it goes on without deltas.
func (s *deltaStore) watchDeltas(
	ctx context.Context, b *bases, after store.Revision, emit func(store.Batch) error,
) error {
	decode := func(x *rpc.Object) (meta.Object, error) { return b.receive(x, s.decodeChange) }
	b.forgetStream()
	for mismatches := 0; mismatches < 2; mismatches++ {
		err := s.watch(ctx, &rpc.WatchRequest{After: after, Deltas: true}, decode, func(batch store.Batch) error {
			after, mismatches = batch.Revision, 0
			return emit(batch)
		})
		b.forgetStream()
		s.setUnhurried(false)
		if !errors.Is(err, delta.ErrMismatch) {
			return err
		}
	}
	return s.watch(ctx, &rpc.WatchRequest{After: after}, decode, emit)
}

func (b *bases) forgetStream() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last = map[string]version{}
}

// receive decodes a change, and keeps it as the base of the next one.
func (b *bases) receive(x *rpc.Object, decode decodeFunc) (o meta.Object, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	key := x.GetKey().Meta()
	if len(x.GetDelta()) > 0 {
		base := b.received[key].text()
		if x.GetSimilar() {
			base = delta.Similar(key.Name, b.last[key.Kind].json)
		}
		if x.Json, err = delta.Apply(base, x.GetDelta(), rpc.MaxMessage); err != nil {
			return nil, err
		}
	}
	if o, err = decode(x); err != nil {
		return nil, err
	}
	if len(x.GetJson()) == 0 {
		delete(b.received, key)
		return nil, nil
	}
	b.received[key] = version{o, x.GetJson()}
	b.last[key.Kind] = b.received[key]
	return o, nil
}

// Commit implements store.Store.
func (s *deltaStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	b := s.watched.Load()
	if b == nil {
		return s.Store.Commit(ctx, ops...)
	}
	whole, err := encodeOps(ops)
	if err != nil {
		return 0, err
	}
	short := make([]*rpc.Op, len(whole))
	for i, op := range whole {
		short[i] = b.shorten(op)
	}
	rev, err := s.commit(ctx, short)
	// The manager lacks a base. Nothing was applied.
	if errors.Is(err, rpc.ErrInvalid) && !slices.Equal(short, whole) {
		rev, err = s.commit(ctx, whole)
	}
	if err == nil {
		b.wrote(ops, rev)
	}
	return rev, err
}

// shorten returns an operation with a delta, or the same one.
func (b *bases) shorten(op *rpc.Op) *rpc.Op {
	if op.GetVerb() != rpc.Verb_PUT {
		return op
	}
	base, similar := b.baseFor(op.GetKey().Meta(), op.GetGuard())
	if base == nil {
		return op
	}
	d := delta.Make(base, op.GetJson())
	if len(d)+len(similar) >= len(op.GetJson()) {
		return op
	}
	return &rpc.Op{Key: op.GetKey(), Guard: op.GetGuard(), Delta: d, Similar: similar}
}

// baseFor returns the base for a write, if there is one, and its name if that is another object.
func (b *bases) baseFor(key meta.Key, guard store.Revision) (base []byte, similar string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch last := b.last[key.Kind]; {
	case b.received[key].is(guard):
		return b.received[key].text(), ""
	case b.written[key].is(guard):
		return b.written[key].text(), ""
	case guard == store.Absent && last.object != nil && b.received[last.object.Key()].object != nil:
		return delta.Similar(key.Name, last.json), last.object.Key().Name
	}
	return nil, ""
}

func (b *bases) wrote(ops []store.Op, rev store.Revision) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.written = map[meta.Key]version{}
	for _, op := range ops {
		if op.Verb == store.Put && op.Guard > store.Absent {
			b.written[op.Key] = version{object: meta.WithRevision(op.Object, op.Object.Meta().UID, rev)}
		}
	}
}
