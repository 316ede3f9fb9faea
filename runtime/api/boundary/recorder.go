package boundary

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// Recorder notes the project of each object that is written, and lets no write remove that record. It belongs below
// store.Admit, where each write has its defaults and an exact guard. There it also takes the turn on which a View relies.
type Recorder struct{ store.Store }

// ListRaw implements store.RawLister.
func (r Recorder) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, r.Store, kinds...)
}

// Commit implements store.Store. It reads no other objects, so it leaves a record that depends on those to the controller.
func (r Recorder) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	ops = slices.Clone(ops)
	var written []meta.Object
	for i, op := range ops {
		if op.Verb != store.Put || !slices.Contains(projects.Kinds, op.Key.Kind) {
			continue
		}
		if op.Guard != store.Absent {
			old, err := store.Find(ctx, r.Store, op.Key)
			if err != nil {
				return 0, err
			}
			if ops[i].Object, err = keepRecord(old, op.Object); err != nil {
				return 0, err
			}
		}
		written = append(written, ops[i].Object)
	}
	x := projects.NewIndex(written)
	for i, op := range ops {
		if op.Verb != store.Put || x.Get(op.Key) == nil || projects.Recorded(op.Object) != "" {
			continue
		}
		if project := x.OfWritten(op.Object); project != "" {
			ops[i].Object = op.Object.Clone()
			ops[i].Object.Meta().Annotate(v1.AnnotationProject, project)
		}
	}
	return r.Store.Commit(ctx, withTurn(ctx, ops)...)
}

func keepRecord(old, o meta.Object) (meta.Object, error) {
	if old == nil || projects.Recorded(old) == "" {
		return o, nil
	}
	project, declared := projects.Recorded(old), projects.Declared(o)
	isMoved := projects.Recorded(o) != "" && projects.Recorded(o) != project
	// The file of the project shop-eu must not end up in an object shop-eu-web that a user of shop has created.
	isOfOther := declared != "" && declared != project && declared != projects.Declared(old)
	if isOfOther && !isMoved && old.Meta().Annotations[v1.AnnotationLimited] != "" {
		return nil, fmt.Errorf("%s: %w: it belongs to the project %s, not to %s; delete it first", o.Key(), store.ErrForbidden,
			project, declared)
	}
	if projects.Recorded(o) == "" {
		o = o.Clone()
		o.Meta().Annotate(v1.AnnotationProject, project)
	}
	return o, nil
}
