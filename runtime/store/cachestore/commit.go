package cachestore

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// Commit implements store.Store. It changes the copy. The managers get the change a moment later, or when they can be reached.
func (s *Store) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	s.objects.mu.Lock()
	defer s.objects.mu.Unlock()
	if len(s.objects.entries) == 0 {
		return 0, errNotSynced
	}
	next := map[meta.Key]*entry{}
	for _, op := range ops {
		e, err := s.objects.applyOp(op)
		if err != nil {
			return 0, err
		}
		if e != nil {
			next[op.Key] = e
		}
	}
	s.objects.rev++
	var changes []store.Change
	for _, key := range slices.SortedFunc(maps.Keys(next), compareKeys) {
		e := next[key]
		changes = append(changes, s.objects.set(key, e, e.view)...)
	}
	if s.objects.publishIfAny(changes) {
		chans.Notify(s.objects.unsent)
	}
	return s.objects.rev, nil
}

// applyOp returns the entry after an operation, or nil if it changes nothing.
func (o *objects) applyOp(op store.Op) (*entry, error) {
	e := o.entries[op.Key]
	if e == nil {
		e = &entry{}
	}
	have := store.Absent
	if e.view != nil {
		have = e.view.Meta().Revision
	}
	if op.Guard != store.Any && op.Guard != have {
		return nil, &store.ConflictError{Key: op.Key, Want: op.Guard, Have: have}
	}
	out := *e
	switch op.Verb {
	case store.Delete:
		out.local, out.deleted, out.view = nil, e.base != nil, nil
		return &out, nil
	case store.Put:
		x := op.Object.Clone()
		if x.Meta().UID = 0; e.view != nil {
			x.Meta().UID = e.view.Meta().UID
		}
		mine, err := localPatch(e.base, x)
		if err != nil {
			return nil, fmt.Errorf("write %s: %w", op.Key, err)
		}
		out.local, out.deleted, out.view = mine, false, x
		return &out, nil
	}
	return nil, nil
}

// localPatch returns how an object differs from the managers' version.
func localPatch(base, o meta.Object) (patch, error) {
	if base != nil && !meta.SpecChanged(base, o) {
		if meta.EqualExcept(base, o, "metadata.revision") {
			return nil, nil
		}
		base, o = withoutSpec(base), withoutSpec(o)
	}
	to, err := patchOf(o)
	if err != nil || base == nil {
		return to, err
	}
	from, err := patchOf(base)
	if err != nil {
		return nil, err
	}
	return diff(from, to), nil
}

// withoutSpec returns a shallow copy with an empty spec. A node reports a status, but the spec is most of the JSON.
func withoutSpec(o meta.Object) meta.Object {
	o = meta.WithRevision(o, o.Meta().UID, o.Meta().Revision)
	specOf(o).SetZero()
	return o
}

func specOf(o meta.Object) reflect.Value { return reflect.ValueOf(o.SpecOf()).Elem() }

// set replaces an entry and returns the changes for watchers. The revision has to be a new one.
func (o *objects) set(key meta.Key, e *entry, view meta.Object) []store.Change {
	old := o.entries[key]
	var was meta.Object
	if old != nil {
		was = old.view
	}
	if e.base == nil && !e.deleted && view == nil {
		e = nil
	}
	o.put(key, e)
	o.disk.add(key, e, o.seen)
	switch {
	case was == nil && view == nil:
		if e != nil {
			e.view = nil
		}
		return nil
	case was != nil && view != nil && meta.EqualExcept(was, view, "metadata.revision"):
		e.view = was
		return nil
	case view == nil:
		if e != nil {
			e.view = nil
		}
		return []store.Change{{Key: key}}
	}
	o.setView(e, view)
	return []store.Change{{Key: key, Object: e.view}}
}

// publishIfAny publishes changes. If there are none it releases the revision and returns false.
func (o *objects) publishIfAny(changes []store.Change) bool {
	if len(changes) == 0 {
		o.rev--
		return false
	}
	o.Add(store.Batch{Revision: o.rev, Changes: changes})
	return true
}
