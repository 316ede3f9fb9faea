package store

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store/records"
)

// ErrForbidden means that somebody may not do something.
var ErrForbidden = errors.New("not allowed")

// InvalidError lists what is wrong with an object.
type InvalidError struct {
	Key meta.Key
	meta.Problems
}

func (e *InvalidError) Error() string { return fmt.Sprintf("%s: %s", e.Key, e.Problems.Error()) }

// Admit returns the store as people write it. Their objects get defaults and are validated. Status, generation and other metadata of the
// system keep their values, whatever the written object says, and so do the records that it does not mention.
// For controllers, see WithController.
func Admit(inner Store, kinds meta.Kinds, now func() time.Time) Store {
	return &admitted{Store: inner, kinds: kinds, now: now, claims: claims{kinds: kinds}}
}

type admitted struct {
	Store
	kinds  meta.Kinds
	now    func() time.Time
	claims claims
	limits rateLimits
}

// RetryConflict reports whether to retry a commit whose conflict is at an object with the guard Any: the writer does not care about changes
// of its status. Among many objects there is always one that changes, until controllers are done with them, so the wait grows, to some
// seconds in all.
func RetryConflict(ctx context.Context, ops []Op, err error, try int) bool {
	const retries, first, longest = 12, 10 * time.Millisecond, 2 * time.Second
	var conflict *ConflictError
	indifferent := func(op Op) bool { return op.Key == conflict.Key && op.Guard == Any }
	if !errors.As(err, &conflict) || !slices.ContainsFunc(ops, indifferent) || try == retries {
		return false
	}
	return delay.Sleep(ctx, delay.Backoff(try+1, first, longest))
}

// Commit implements Store.
func (a *admitted) Commit(ctx context.Context, ops ...Op) (Revision, error) {
	if len(ops) > MaxUserOps+MaxExtraOps {
		return 0, fmt.Errorf("commit of %d objects: %w: at most %d in one commit", len(ops), ErrTooLarge, MaxUserOps)
	}
	for try := 0; ; try++ {
		ctx := WithBarrier(ctx) // a commit of a thousand objects reads several thousand
		admitted, err := a.admitAll(ctx, ops)
		if err != nil {
			return 0, err
		}
		rev, err := a.commitLimited(ctx, admitted)
		if err == nil || !RetryConflict(ctx, ops, err, try) {
			return rev, err
		}
	}
}

// Defaulter is a store that knows defaults which are not in the Go types: those of declared kinds. Admit asks its inner
// store for them first, since they decide whether a spec has changed.
type Defaulter interface {
	WithDefaults(ctx context.Context, ops []Op) ([]Op, error)
}

func (a *admitted) admitAll(ctx context.Context, ops []Op) (_ []Op, err error) {
	if d, ok := a.Store.(Defaulter); ok {
		if ops, err = d.WithDefaults(ctx, ops); err != nil {
			return nil, err
		}
	}
	out, old := make([]Op, 0, len(ops)), map[meta.Key]meta.Object{}
	var wrong []error
	for _, op := range ops {
		done, err := a.admitOp(ctx, op, old)
		if err != nil {
			wrong = append(wrong, err)
			continue
		}
		out = append(out, done)
	}
	if len(wrong) == 0 {
		wrong = append(wrong, a.claims.check(ctx, a.Store, out, old), a.checkReferences(ctx, out, old), a.checkCycles(ctx, out), a.checkPermits(ctx, out, old))
		wrong = append(wrong, a.checkChanges(ctx, out, old))
	}
	return out, errors.Join(wrong...)
}

// admitOp admits one operation, and adds the object that it replaces to over.
func (a *admitted) admitOp(ctx context.Context, op Op, over map[meta.Key]meta.Object) (Op, error) {
	kind, ok := a.kinds.ByName(op.Key.Kind)
	if !ok {
		return op, fmt.Errorf("%s: %w: unknown kind", op.Key, ErrForbidden)
	}
	if op.Verb == Check {
		return op, nil
	}
	old, err := a.Store.Get(ctx, op.Key)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return op, err
	}
	if err == nil {
		over[op.Key] = old
	}
	if controller := ControllerOf(ctx); controller != "" {
		return a.admitFromController(controller, kind, op, old)
	}
	if op.Verb == Delete {
		return a.admitDelete(kind, op, old)
	}
	return a.admitPut(kind, op, old)
}

func (a *admitted) admitDelete(kind *meta.Kind, op Op, old meta.Object) (Op, error) {
	switch {
	case !kind.UserWrites && !kind.UserDeletes:
		return op, fmt.Errorf("delete %s: %w: only the system deletes this kind", op.Key, ErrForbidden)
	case old == nil:
		return op, fmt.Errorf("%s: %w", op.Key, ErrNotFound)
	}
	if kind.CheckDelete != nil {
		if why := kind.CheckDelete(old); why != "" {
			return op, fmt.Errorf("delete %s: %w: %s", op.Key, ErrForbidden, why)
		}
	}
	if op.Guard == Any {
		op.Guard = old.Meta().Revision
	}
	if len(old.Meta().Finalizers) == 0 {
		return op, nil
	}
	marked := old.Clone()
	if op.Final != nil {
		put, err := a.admitPut(kind, Op{Verb: Put, Key: op.Key, Object: op.Final, Guard: op.Guard}, old)
		if err != nil {
			return op, err
		}
		marked = put.Object
	}
	if marked.Meta().Deleted.IsZero() {
		marked.Meta().Deleted = a.now().UTC()
	}
	return Op{Verb: Put, Key: op.Key, Object: marked, Guard: op.Guard}, nil
}

func (a *admitted) admitPut(kind *meta.Kind, op Op, old meta.Object) (Op, error) {
	switch {
	case kind.UserRequests:
	case !kind.UserWritable():
		return op, fmt.Errorf("write %s: %w: only the system writes this kind", op.Key, ErrForbidden)
	case !kind.UserWrites && old == nil && !creatable(op.Object):
		return op, fmt.Errorf("write %s: %w: only the system creates this kind; you can change existing objects", op.Key, ErrForbidden)
	}
	if op.Object == nil || op.Object.Key() != op.Key {
		return op, fmt.Errorf("write %s: %w: the object has a different name or kind", op.Key, ErrForbidden)
	}
	o := op.Object.Clone()
	meta.SetInputDefaults(o)
	if old != nil {
		records.Keep(old.Meta(), o.Meta())
	}
	invalid := &InvalidError{Key: op.Key}
	o.Validate(&invalid.Problems)
	if t, ok := o.SpecOf().(meta.Preparer); ok && invalid.Err() == nil {
		var was any
		if old != nil {
			was = old.SpecOf()
		}
		t.Prepare(was, &invalid.Problems)
		if invalid.Err() == nil {
			o.Validate(&invalid.Problems) // with the values that it has kept
		}
	}
	if kind.CheckImmutable != nil && old != nil {
		kind.CheckImmutable(old, o, &invalid.Problems)
	}
	if invalid.Err() != nil {
		return op, invalid
	}
	if err := a.inherit(kind, o, old); err != nil {
		return op, err
	}
	op.Object = o
	if op.Guard == Any {
		op.Guard = Absent
		if old != nil {
			op.Guard = old.Meta().Revision
		}
	}
	return op, checkSize(kind, o)
}

// creatable reports whether users may create an object, although the system creates the others of its kind.
func creatable(o meta.Object) bool {
	if o == nil {
		return false
	}
	spec, ok := o.SpecOf().(interface{ Creatable() bool })
	return ok && spec.Creatable()
}

// checkSize fails if an object leaves no space for its status, unless its kind has none.
func checkSize(kind *meta.Kind, o meta.Object) error {
	most := MaxWritten
	if reflect.TypeOf(o.StatusOf()).Elem().Size() == 0 {
		most = MaxObject
	}
	written := o.Clone()
	meta.CopyStatus(written, kind.New())
	data, err := meta.Encode(written)
	if err == nil && len(data) > most {
		err = fmt.Errorf("%s: %w: %d bytes; at most %d are allowed", o.Key(), ErrTooLarge, len(data), most)
	}
	return err
}

// inherit copies from the old object what a user cannot write.
func (a *admitted) inherit(kind *meta.Kind, o, old meta.Object) error {
	m := o.Meta()
	if old == nil {
		empty := kind.New()
		meta.CopyStatus(o, empty)
		m.UID, m.Revision, m.Generation, m.Created = 0, 0, 1, a.now().UTC()
		m.Deleted, m.Finalizers, m.Owner = time.Time{}, nil, meta.Owner{}
		return nil
	}
	was := old.Meta()
	// The controller that a custom object waits for may only come back with the same files.
	_, isCustom := o.(*v1.CustomResource)
	cancelsDeletion := isCustom && isLeaving(old) && !isLeaving(o)
	if isLeaving(old) && !cancelsDeletion {
		return fmt.Errorf("write %s: %w: it is being deleted; wait until it is gone", o.Key(), ErrConflict)
	}
	meta.CopyStatus(o, old)
	m.UID, m.Revision, m.Generation, m.Created = was.UID, was.Revision, was.Generation, was.Created
	m.Deleted, m.Finalizers, m.Owner = time.Time{}, was.Finalizers, was.Owner
	if cancelsDeletion || meta.SpecChanged(old, o) {
		m.Generation++
	}
	return nil
}

// ListRaw implements RawLister.
func (a *admitted) ListRaw(ctx context.Context, kinds ...string) ([]RawObject, Revision, error) {
	return ListRaw(ctx, a.Store, kinds...)
}

// Preview implements Previewer.
func (a *admitted) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	ops, err := a.admitAll(ctx, []Op{{Verb: Put, Key: o.Key(), Object: o, Guard: Any}})
	if err != nil {
		return nil, err
	}
	return meta.Redact(ops[0].Object), nil
}
