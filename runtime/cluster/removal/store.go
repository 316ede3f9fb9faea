package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// maxAttempts are needed if others write the Authority at the same time.
const maxAttempts = 10

// Store is a manager's store below all encryption and admission, through which the API, joins and the manager's own
// agent write. It records a removal in the commit that deletes the Node, and refuses a Node that would undo one.
type Store struct {
	store.Store
	// HasRegistered reports whether a node is this manager, and has had a Node. It must not create that again, even if
	// a full store had no room to record its removal.
	HasRegistered func(node string) bool
	// CheckRemove fails if the other managers could not go on without these nodes.
	CheckRemove func(ctx context.Context, nodes []string) error
}

// ListRaw implements store.RawLister.
func (s Store) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, s.Store, kinds...)
}

// Commit implements store.Store.
func (s Store) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if !slices.ContainsFunc(ops, func(op store.Op) bool { return createsNode(op) || deletesNode(op) }) {
		return s.Store.Commit(ctx, ops...)
	}
	for attempt := 1; ; attempt++ {
		rev, err := s.commit(ctx, ops)
		var conflict *store.ConflictError
		if !errors.As(err, &conflict) || conflict.Key != authorityKey || attempt == maxAttempts {
			return rev, err
		}
	}
}

func createsNode(op store.Op) bool {
	return op.Key.Kind == v1.NodeKind.Name && op.Verb == store.Put && (op.Guard == store.Absent || op.Guard == store.Any)
}

func deletesNode(op store.Op) bool { return op.Key.Kind == v1.NodeKind.Name && op.Verb == store.Delete }

// commit makes one attempt. Its guard on the Authority keeps the checks true until the commit.
func (s Store) commit(ctx context.Context, ops []store.Op) (store.Revision, error) {
	a, err := readAuthority(ctx, s.Store)
	if err != nil {
		return 0, err
	}
	record := RecordOf(a)
	var leaving []string
	for _, op := range ops {
		switch {
		case createsNode(op):
			if err := s.checkNew(record, op.Object); err != nil {
				return 0, err
			}
		case deletesNode(op):
			o, err := s.Get(ctx, op.Key)
			if errors.Is(err, store.ErrNotFound) {
				continue
			}
			if err != nil {
				return 0, err
			}
			record, leaving = record.with(o.(*v1.Node)), append(leaving, op.Key.Name)
		}
	}
	if a == nil {
		return s.Store.Commit(ctx, ops...)
	}
	last := store.Op{Verb: store.Check, Key: authorityKey, Guard: a.Metadata.Revision}
	if len(leaving) > 0 {
		if err := s.CheckRemove(ctx, leaving); err != nil {
			return 0, err
		}
		last = store.UpdateOp(record.storedIn(a))
	}
	rev, err := s.Store.Commit(ctx, append(slices.Clip(ops), last)...)
	if len(leaving) > 0 && errors.Is(err, store.ErrNoSpace) { // a full store must not keep a stolen machine in the cluster
		return s.Store.Commit(ctx, ops...)
	}
	return rev, err
}

func (s Store) checkNew(record Record, o meta.Object) error {
	n, ok := o.(*v1.Node)
	if !ok {
		return nil
	}
	name, key := n.Metadata.Name, n.Status.Identity
	registersAgain := key == "" && s.HasRegistered(name)
	if registersAgain || record.Bars(name, key) {
		return fmt.Errorf("%w: node %s was removed from this cluster; to rejoin: run warren reset there, and join again",
			store.ErrForbidden, name)
	}
	return nil
}
