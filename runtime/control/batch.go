package control

import (
	"context"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// maxBatch is how many reconciles are tried for one commit. It bounds how long other controllers wait.
const maxBatch = 100

// gather runs more of a controller's due items after one that writes, for as long as they are independent: none has read or writes what an
// earlier one writes. Their common commit then has the effect of one commit after the other. It never waits for items.
func (e *Engine) gather(ctx context.Context, p *runner, first *run) []*run {
	all := []*run{first}
	if !p.contract.Batch || len(first.ops) == 0 {
		return all
	}
	written := writeSet{keys: map[meta.Key]bool{}, kinds: map[string]bool{}, values: map[entry]bool{}}
	written.add(e.snap, first.ops)
	for len(all) < maxBatch && len(written.keys) < store.MaxOps {
		next, ok := e.queue.pop(e.Now(), func(i int) bool { return i != first.controller })
		if !ok {
			break
		}
		r := e.reconcile(ctx, p, next, &written)
		full := len(written.keys)+len(r.ops) > store.MaxOps+maxEvents // the limit of a single reconcile
		if full || r.tx.dependent || slices.ContainsFunc(r.ops, func(op store.Op) bool { return written.keys[op.Key] }) {
			e.queue.putBack(next)
			break
		}
		all = append(all, r)
		written.add(e.snap, r.ops)
	}
	return all
}

// commitAll commits the writes of some reconciles, and returns those that are over. If the store refuses them, it tries again with half of
// them, so that one item cannot keep others from their commit. The rest is reconciled again: Tx.Revision allows one commit for a snapshot.
func (e *Engine) commitAll(ctx context.Context, p *runner, all []*run) (over []*run) {
	var writers []*run
	for _, r := range all {
		if len(r.ops) > 0 {
			writers = append(writers, r)
		} else {
			over = append(over, r)
		}
	}
	for len(writers) > 0 {
		err := e.commit(ctx, p, writers)
		if err == nil || len(writers) == 1 || !refused(ctx, err) {
			for _, r := range writers {
				r.err = err
			}
			return append(over, writers...)
		}
		if i := slices.IndexFunc(writers, func(r *run) bool { return r.caused(err) }); i >= 0 {
			writers[i].err = err
			over = append(over, writers[i])
			writers = slices.Delete(writers, i, i+1)
		}
		half := (len(writers) + 1) / 2
		for _, r := range writers[half:] {
			e.queue.putBack(r.queuedItem)
		}
		writers = writers[:half]
	}
	return over
}

// refused reports whether a commit has failed because of what is in it.
func refused(ctx context.Context, err error) bool {
	return ctx.Err() == nil && !errors.Is(err, store.ErrFenced) && !errors.Is(err, store.ErrUnknown) && !errors.Is(err, store.ErrUnavailable)
}

// caused reports whether an error is a conflict at an object that the reconcile writes.
func (r *run) caused(err error) bool {
	conflict, ok := errors.AsType[*store.ConflictError](err)
	return ok && slices.ContainsFunc(r.ops, func(op store.Op) bool { return op.Key == conflict.Key })
}

// writeSet is what the reconciles of a batch write so far, in the forms in which it can be read. A nil writeSet is empty.
type writeSet struct {
	keys   map[meta.Key]bool
	kinds  map[string]bool
	values map[entry]bool // of indexes, before and after; without name and object
}

func (w *writeSet) add(s *Snapshot, ops []store.Op) {
	for _, op := range ops {
		w.keys[op.Key], w.kinds[op.Key.Kind] = true, true
		old, _ := s.Get(op.Key)
		for _, o := range []meta.Object{old, op.Object} {
			if o == nil {
				continue
			}
			for _, e := range s.entries(o) {
				w.values[entry{kind: e.kind, index: e.index, value: e.value}] = true
			}
		}
	}
}

func (w *writeSet) hasKey(k meta.Key) bool { return w != nil && w.keys[k] }

func (w *writeSet) hasKind(kind string) bool { return w != nil && w.kinds[kind] }

func (w *writeSet) hasValue(kind, index, value string) bool {
	return w != nil && w.values[entry{kind: kind, index: index, value: value}]
}
