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

// Bounds writes the record by which controllers hold a workload to the limits of its project, whatever the writer has
// put there. It belongs below Recorder.
type Bounds struct {
	store.Store
	// Refuses also refuses a write beyond these limits. That is for the API. The rollback of a set or a trial is stored,
	// since it may have other objects to bring back, and the status of the workload says why it gets no task.
	Refuses bool
	// Tracker has the index of the store. Without it, each write of a bound workload lists the cluster.
	Tracker *Tracker
}

// ListRaw implements store.RawLister.
func (b Bounds) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, b.Store, kinds...)
}

// Commit implements store.Store.
func (b Bounds) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	concerned, err := b.concerned(ctx, ops)
	if err == nil && len(concerned) > 0 {
		ops = slices.Clone(ops)
		err = b.record(ctx, ops, concerned)
	}
	if err != nil {
		return 0, err
	}
	return b.Store.Commit(ctx, ops...)
}

// concerned returns the places of the operations that write a workload which is bound, or says so.
func (b Bounds) concerned(ctx context.Context, ops []store.Op) (at []int, err error) {
	hasSettings := map[string]bool{"": false}
	for _, op := range ops {
		if op.Key.Kind == v1.ProjectKind.Name && op.Verb == store.Put {
			hasSettings[op.Key.Name] = true
		}
	}
	for i, op := range ops {
		if op.Verb != store.Put || v1.TemplateOf(op.Object) == nil {
			continue
		}
		project := projects.Recorded(op.Object)
		if _, isKnown := hasSettings[project]; !isKnown {
			settings, err := store.Find(ctx, b.Store, meta.Key{Kind: v1.ProjectKind.Name, Name: project})
			if err != nil {
				return nil, err
			}
			hasSettings[project] = settings != nil
		}
		if _, saysSo := projects.BoundsOf(op.Object); saysSo || projects.IsBound(op.Object, hasSettings[project]) {
			at = append(at, i)
		}
	}
	return at, nil
}

func (b Bounds) record(ctx context.Context, ops []store.Op, concerned []int) error {
	before, err := b.index(ctx)
	if err != nil {
		return err
	}
	next := before.Clone()
	for _, op := range ops {
		if op.Verb != store.Check {
			next.Set(op.Key, op.Object)
		}
	}
	var failed error
	revisions := sync.OnceValue(func() (all []*v1.Revision) {
		all, _, failed = store.ListOf[*v1.Revision](ctx, b.Store, v1.RevisionKind.Name)
		return all
	})
	var writes []projects.Write
	for _, i := range concerned {
		w := projects.Write{Key: ops[i].Key, Old: before.Get(ops[i].Key), New: ops[i].Object.Clone()}
		w.New.Meta().Annotate(v1.AnnotationBounds, next.NextBounds(w.Old, w.New, revisions))
		ops[i].Object, writes = w.New, append(writes, w)
	}
	if !b.Refuses {
		return failed
	}
	if err := before.CheckBounds(next, writes, revisions); err != nil && failed == nil {
		return fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	return failed
}

func (b Bounds) index(ctx context.Context) (*projects.Index, error) {
	if b.Tracker == nil {
		x, _, err := loadIndex(ctx, b.Store, projects.IndexedKinds)
		return x, err
	}
	s, err := b.Tracker.Scope(ctx, []string{""})
	if errors.Is(err, store.ErrForbidden) { // which is about limited users
		err = nil
	}
	return s.Index, err
}
