package customkinds

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Guard returns a store that enforces the rules of declared kinds. It belongs below store.Admit, where each write has
// its final form and is guarded by the revision that it replaces.
func Guard(inner store.Store) store.Store { return guard{inner} }

type guard struct{ store.Store }

// ListRaw implements store.RawLister.
func (g guard) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, g.Store, kinds...)
}

// Commit implements store.Store.
func (g guard) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	var writes []store.Op
	stored := map[meta.Key]meta.Object{}
	for _, op := range ops {
		if op.Verb == store.Check || !isDefinition(op.Key) && !isObject(op.Key) {
			continue
		}
		old, err := g.Get(ctx, op.Key)
		if err != nil && !errors.Is(err, store.ErrNotFound) && op.Verb == store.Put {
			return 0, err
		}
		if IsTerminating(old) && !isLeaving(op.Object) {
			old, op.Guard = nil, store.Absent // it is checked like a new object, since its definition may be gone
		}
		writes, stored[op.Key] = append(writes, op), old
	}
	if len(writes) == 0 {
		return g.Store.Commit(ctx, ops...)
	}
	for try := 0; ; try++ {
		// The locks come first, so that they also cover the definitions that checkContent reads.
		locks, err := g.checkInventory(ctx, writes)
		if err == nil {
			err = g.checkContent(ctx, writes, stored)
		}
		if err != nil {
			return 0, err
		}
		rev, err := g.Store.Commit(ctx, slices.Concat(ops, locks)...)
		for i := range locks {
			locks[i].Guard = store.Any // the caller does not care about their revisions
		}
		if err == nil || !store.RetryConflict(ctx, locks, err, try) {
			return rev, err
		}
	}
}

// checkContent checks sizes and schemas.
func (g guard) checkContent(ctx context.Context, writes []store.Op, stored map[meta.Key]meta.Object) error {
	checker := NewStoreChecker(ctx, g.Store, writes)
	var invalid []error
	for _, op := range writes {
		if op.Verb != store.Put {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		problems := Validate(op.Object)
		if len(problems) == 0 {
			problems = checker.Check(stored[op.Key], op.Object)
		}
		if checker.Err() != nil {
			return checker.Err()
		}
		if len(problems) > 0 && len(invalid) < maxProblems {
			invalid = append(invalid, &store.InvalidError{Key: op.Key, Problems: meta.Problems{List: problems}})
		}
	}
	return errors.Join(invalid...)
}

// checkInventory checks what depends on all objects: their number, and that each keeps its definition.
// It returns the operations that make the commit fail if the answer has changed in the meantime.
func (g guard) checkInventory(ctx context.Context, writes []store.Op) ([]store.Op, error) {
	if !slices.ContainsFunc(writes, creates) && !slices.ContainsFunc(writes, removesDefinition) {
		return nil, nil
	}
	all, _, err := g.ListRaw(ctx, v1.CustomResourceDefinitionKind.Name, v1.CustomResourceKind.Name)
	if err != nil {
		return nil, err
	}
	refusals := []error{
		checkCount(all, writes, isDefinition, maxDefinitions, "declared kinds"),
		checkCount(all, writes, isObject, maxObjects, "objects of declared kinds"),
	}
	for _, op := range writes {
		if removesDefinition(op) {
			refusals = append(refusals, checkUnused(all, writes, op.Key))
		}
	}
	return locksFor(all, writes), errors.Join(refusals...)
}

func checkCount(all []store.RawObject, writes []store.Op, counts func(meta.Key) bool, most int, what string) error {
	keys := map[meta.Key]bool{}
	for _, raw := range all {
		if counts(raw.Key) {
			keys[raw.Key] = true
		}
	}
	before := len(keys)
	for _, op := range writes {
		if op.Verb == store.Delete {
			delete(keys, op.Key)
		} else if counts(op.Key) {
			keys[op.Key] = true
		}
	}
	if len(keys) > max(before, most) {
		return fmt.Errorf("%w: the cluster would have %d %s; at most %d are allowed", store.ErrForbidden, len(keys), what, most)
	}
	return nil
}

// checkUnused refuses to delete a definition that has objects, unless these are being deleted too.
func checkUnused(all []store.RawObject, writes []store.Op, definition meta.Key) error {
	for _, raw := range all {
		if !isObject(raw.Key) || DefinitionOf(raw.Key) != definition {
			continue
		}
		o, _ := v1.Kinds.Decode(raw.JSON) // what cannot be decoded needs no definition
		if op, ok := findOp(writes, raw.Key); ok {
			o = op.Object
		}
		if !isLeaving(o) {
			return fmt.Errorf("delete %s: %w: it still has objects, such as %s; delete them first: warrenctl delete %s --all",
				definition, store.ErrInUse, raw.Key, definition.Name)
		}
	}
	return nil
}

// locksFor orders the commits that create objects, since a commit cannot be guarded by a list. Each rewrites the
// definitions of its new objects unchanged, and requires that nobody has written any definition.
func locksFor(all []store.RawObject, writes []store.Op) (locks []store.Op) {
	grows := map[meta.Key]bool{}
	for _, op := range writes {
		if creates(op) && isObject(op.Key) {
			grows[DefinitionOf(op.Key)] = true
		}
	}
	for _, raw := range all {
		if !isDefinition(raw.Key) {
			continue
		}
		if _, written := findOp(writes, raw.Key); written {
			continue
		}
		switch d, err := v1.Kinds.Decode(raw.JSON); {
		case err != nil: // a damaged definition admits no objects
		case grows[raw.Key]:
			locks = append(locks, store.UpdateOp(d))
		default:
			locks = append(locks, store.Op{Verb: store.Check, Key: raw.Key, Guard: d.Meta().Revision})
		}
		delete(grows, raw.Key)
	}
	for key := range grows {
		if _, written := findOp(writes, key); !written { // it may have been created since the list
			locks = append(locks, store.Op{Verb: store.Check, Key: key, Guard: store.Absent})
		}
	}
	return locks
}

func findOp(ops []store.Op, key meta.Key) (store.Op, bool) {
	if i := slices.IndexFunc(ops, func(op store.Op) bool { return op.Key == key }); i >= 0 {
		return ops[i], true
	}
	return store.Op{}, false
}

func isDefinition(key meta.Key) bool { return key.Kind == v1.CustomResourceDefinitionKind.Name }

func isObject(key meta.Key) bool { return key.Kind == v1.CustomResourceKind.Name }

// IsTerminating reports whether o is a deleted custom object that waits for its finalizers.
func IsTerminating(o meta.Object) bool { return o != nil && isObject(o.Key()) && isLeaving(o) }

func creates(op store.Op) bool { return op.Verb == store.Put && op.Guard == store.Absent }

func removesDefinition(op store.Op) bool {
	return isDefinition(op.Key) && (op.Verb == store.Delete || isLeaving(op.Object))
}
