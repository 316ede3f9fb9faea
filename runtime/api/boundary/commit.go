package boundary

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// writing keeps the commits of one manager from taking the turn from each other. It is not the Tracker's, since the API
// and each git source have their own.
var writing sync.Mutex

// Commit implements store.Store. The guards and the turn see to it that the cluster is still as it was checked.
func (v View) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if len(ops) > store.MaxUserOps+store.MaxExtraOps {
		return 0, fmt.Errorf("commit of %d objects: %w: at most %d in one commit", len(ops), store.ErrTooLarge, store.MaxUserOps)
	}
	for try := 0; ; try++ {
		rev, checked, err := v.commit(ctx, ops)
		indifferent := append(slices.Clone(ops), store.TurnOp(store.Any))
		for _, added := range checked[min(len(ops), len(checked)):] {
			indifferent = append(indifferent, store.Op{Key: added.Key, Guard: store.Any})
		}
		switch {
		case store.RetryConflict(ctx, indifferent, err, try):
		case hasLostTurn(err):
			return 0, store.Unavailablef("nothing was changed, since others keep changing the cluster at the same moment; try again")
		default:
			return rev, err
		}
	}
}

func (v View) commit(ctx context.Context, ops []store.Op) (store.Revision, []store.Op, error) {
	writing.Lock()
	defer writing.Unlock()
	s, read, err := v.Tracker.scope(ctx, v.Projects)
	if err != nil {
		return 0, nil, err
	}
	checked, err := v.admit(ctx, s, ops)
	if err != nil {
		return 0, nil, err
	}
	rev, err := v.Inner.Commit(checkedAt(ctx, read), checked...)
	return rev, checked, scrubbed(s, err)
}

// Preview implements store.Previewer.
func (v View) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	s, err := v.Tracker.Scope(ctx, v.Projects)
	if err != nil {
		return nil, err
	}
	checked, err := v.admit(ctx, s, []store.Op{{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}})
	if err != nil {
		return nil, err
	}
	if o, err = store.Preview(ctx, v.Inner, checked[0].Object); err != nil {
		return nil, scrubbed(s, err)
	}
	return o, nil
}

// admit returns the operations as they are to be committed, in the same order, and those that the policy adds.
func (v View) admit(ctx context.Context, s projects.Scope, ops []store.Op) ([]store.Op, error) {
	s.Set = v.Set
	ops = slices.Clone(ops)
	var writes []projects.Write
	var written []*meta.Object // where each of them goes
	for i := range ops {
		op := &ops[i]
		old, err := v.pin(ctx, s, op)
		if err != nil {
			return nil, err
		}
		if op.Verb == store.Delete && op.Final != nil {
			writes, written = append(writes, projects.Write{Key: op.Key, Old: old, New: s.Unhide(old, op.Final)}), append(written, &op.Final)
		}
		if op.Verb != store.Check {
			writes, written = append(writes, projects.Write{Key: op.Key, Old: old, New: s.Unhide(old, op.Object)}), append(written, &op.Object)
		}
	}
	var failed error
	writes, err := s.Admit(writes, v.cluster(ctx, &failed))
	if failed != nil {
		return nil, failed
	}
	if err != nil {
		return nil, v.denied(err)
	}
	for i, to := range written {
		*to = writes[i].New
	}
	for _, w := range writes[len(written):] {
		ops = append(ops, store.UpdateOp(w.New))
	}
	return ops, nil
}

// pin returns the object that an operation replaces, or nil, and makes that a condition of the operation.
func (v View) pin(ctx context.Context, s projects.Scope, op *store.Op) (old meta.Object, err error) {
	isOther := func(o meta.Object) bool { return o != nil && o.Key() != op.Key }
	switch {
	case op.Verb != store.Put && op.Verb != store.Delete && op.Verb != store.Check:
		return nil, v.denied(fmt.Errorf("%s: unknown verb", op.Key))
	case op.Verb == store.Put && op.Object == nil, isOther(op.Object), isOther(op.Final):
		return nil, v.denied(fmt.Errorf("%s: the object has a different name or kind", op.Key))
	case op.Verb != store.Put:
		op.Object = nil
	}
	switch {
	case projects.IsHidden(op.Key.Kind) && op.Verb == store.Check && op.Guard == store.Absent:
		op.Guard = store.Any // it is absent from the view
		return nil, nil
	case projects.IsHidden(op.Key.Kind):
		return nil, v.denied(fmt.Errorf("%s: a user who is limited to projects cannot use this kind", op.Key))
	case slices.Contains(projects.IndexedKinds, op.Key.Kind):
		old = s.Get(op.Key)
	default:
		if old, err = store.Find(ctx, v.Tracker.Store, op.Key); err != nil {
			return nil, err
		}
	}
	have := store.Absent
	if old != nil {
		have = old.Meta().Revision
	}
	switch isHidden := old != nil && s.Visible(old) == nil; {
	case op.Verb == store.Delete && (old == nil || isHidden):
		return nil, fmt.Errorf("%s: %w", op.Key, store.ErrNotFound)
	case isHidden:
		return nil, v.denied(fmt.Errorf("%s: the name is taken; choose another one", op.Key))
	case op.Guard == store.Any && op.Verb != store.Check:
		op.Guard = have
	case op.Guard != have && op.Verb != store.Check:
		return nil, &store.ConflictError{Key: op.Key, Want: op.Guard, Have: have}
	}
	return old, nil
}

// cluster reads what the policy asks for, and notes in failed if it cannot.
func (v View) cluster(ctx context.Context, failed *error) projects.Cluster {
	return projects.Cluster{
		Task: func(name string) *v1.Task {
			o, err := store.Find(ctx, v.Tracker.Store, meta.Key{Kind: v1.TaskKind.Name, Name: name})
			*failed = errors.Join(*failed, err)
			t, _ := o.(*v1.Task)
			return t
		},
		Revisions: sync.OnceValue(func() []*v1.Revision {
			all, _, err := store.ListOf[*v1.Revision](ctx, v.Tracker.Store, v1.RevisionKind.Name)
			*failed = errors.Join(*failed, err)
			return all
		}),
	}
}

func (v View) denied(cause error) error {
	err := fmt.Errorf("%w: %w", store.ErrForbidden, cause)
	if v.OnDenied != nil {
		v.OnDenied(err)
	}
	return err
}

// scrubbed keeps the names of others' objects out of an error of admission, and out of its details.
func scrubbed(s projects.Scope, err error) error {
	if err == nil || hasLostTurn(err) || s.Scrub(err.Error()) == err.Error() {
		return err
	}
	return fmt.Errorf("%w: %s", store.ErrForbidden, s.Scrub(err.Error()))
}
