// Package memstore is a store in memory, for tests, simulation and dry runs. It is the reference implementation of store.Store.
package memstore

import (
	"context"
	"fmt"
	"sync"

	"github.com/google/btree"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// history is how many past commits can be watched.
const history = 4096

// Store is a store.Store in memory. New returns one.
type Store struct {
	*store.History
	mu      sync.Mutex
	rev     store.Revision
	turn    store.Revision // of the last commit that took it
	objects *btree.BTreeG[meta.Object]
}

// New returns a store at revision 1, in which one commit has created the given objects, if there are any.
func New(objects ...meta.Object) *Store {
	s := &Store{rev: 1, History: store.NewHistory(1, history), objects: btree.NewG(32, less)}
	ops := make([]store.Op, len(objects))
	for i, o := range objects {
		ops[i] = store.CreateOp(o)
	}
	if len(ops) > 0 {
		if _, err := s.apply(ops); err != nil {
			panic(fmt.Sprintf("memstore: %v", err)) // the objects contradict each other
		}
	}
	return s
}

func less(a, b meta.Object) bool { return meta.KeyLess(a.Key(), b.Key()) }

// Get implements store.Store.
func (s *Store) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o, ok := s.find(key); ok {
		return o, nil
	}
	return nil, fmt.Errorf("%s: %w", key, store.ErrNotFound)
}

func (s *Store) find(key meta.Key) (meta.Object, bool) { return s.objects.Get(meta.SearchKey(key)) }

// List implements store.Store.
func (s *Store) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]meta.Object, 0, s.objects.Len())
	s.objects.Ascend(func(o meta.Object) bool { out = append(out, o); return true })
	return out, s.rev, nil
}

// Commit implements store.Store.
func (s *Store) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if err := checkSize(ops); err != nil {
		return 0, err
	}
	return s.apply(ops)
}

// checkSize refuses what a store on disk would refuse, so that simulations have the same limits.
func checkSize(ops []store.Op) error {
	bytes := 0
	for _, op := range ops {
		if op.Verb != store.Put {
			continue
		}
		data, err := meta.Encode(op.Object)
		if err != nil {
			return err
		}
		if bytes += len(data); len(data) > store.MaxObject {
			return fmt.Errorf("%s: %d bytes: %w", op.Key, len(data), store.ErrTooLarge)
		}
	}
	return store.CheckCommitSize(len(ops), bytes)
}

func (s *Store) apply(ops []store.Op) (store.Revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	writes := 0
	for _, op := range ops {
		if err := s.check(op); err != nil {
			return 0, err
		}
		if op.Verb != store.Check {
			writes++
		}
	}
	if writes == 0 {
		return s.rev, nil
	}
	s.rev++
	b := store.Batch{Revision: s.rev}
	for _, op := range ops {
		if c, ok := s.write(op); ok {
			b.Changes = append(b.Changes, c)
		}
	}
	s.Add(b)
	return s.rev, nil
}

func (s *Store) check(op store.Op) error {
	if op.Guard == store.Any {
		return nil
	}
	if op.Verb == store.Turn {
		if s.turn > op.Guard {
			return &store.ConflictError{Want: op.Guard, Have: s.turn}
		}
		return nil
	}
	have := store.Absent
	if o, ok := s.find(op.Key); ok {
		have = o.Meta().Revision
	}
	if have != op.Guard {
		return &store.ConflictError{Key: op.Key, Want: op.Guard, Have: have}
	}
	return nil
}

func (s *Store) write(op store.Op) (store.Change, bool) {
	switch op.Verb {
	case store.Put:
		o := op.Object.Clone()
		m := o.Meta()
		m.Revision, m.UID = s.rev, s.rev
		if old, ok := s.find(op.Key); ok {
			m.UID = old.Meta().UID
		}
		s.objects.ReplaceOrInsert(o)
		return store.Change{Key: op.Key, Object: o}, true
	case store.Delete:
		if _, ok := s.objects.Delete(meta.SearchKey(op.Key)); ok {
			return store.Change{Key: op.Key}, true
		}
	case store.Turn:
		s.turn = s.rev
	}
	return store.Change{}, false
}
