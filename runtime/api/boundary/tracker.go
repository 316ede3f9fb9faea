// Package boundary keeps limited users within their projects. It applies the decisions of runtime/policy/projects to a
// store: View is what such a user reads and writes, and Recorder notes the project of what anybody writes.
package boundary

import (
	"context"
	"errors"
	"fmt"
	"sync"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// Tracker has the index of a store. Each use reads what has changed since the last, so it costs nothing while nobody is
// limited.
type Tracker struct {
	Store store.Store // with all objects

	mu    sync.Mutex
	index *projects.Index // shared, and so replaced by each change
	at    store.Revision
}

// maxCatchUp is how many commits are read one by one. A list is faster for more.
const maxCatchUp = 2000

// Scope returns the cluster as it is now for somebody with some projects. It fails beside a manager that would not keep
// the boundary.
func (t *Tracker) Scope(ctx context.Context, names []string) (projects.Scope, error) {
	s, _, err := t.scope(ctx, names)
	return s, err
}

func (t *Tracker) scope(ctx context.Context, names []string) (projects.Scope, store.Revision, error) {
	if len(names) == 0 {
		return projects.Scope{}, 0, fmt.Errorf("%w: limited to no project", store.ErrForbidden)
	}
	_, head, err := store.ListRaw(ctx, t.Store, v1.ClusterKind.Name) // unlike an empty commit, this needs no quorum
	if err != nil {
		return projects.Scope{}, 0, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.index == nil || head-t.at > maxCatchUp || t.catchUp(ctx, head) != nil {
		if t.index, t.at, err = loadIndex(ctx, t.Store, projects.IndexedKinds); err != nil {
			return projects.Scope{}, 0, err
		}
	}
	return projects.Scope{Index: t.index, Projects: names}, t.at, nil
}

func (t *Tracker) catchUp(ctx context.Context, head store.Revision) error {
	if t.at >= head {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next := t.index.Clone()
	for b := range t.Store.Watch(ctx, t.at) {
		if b.Err != nil {
			return b.Err
		}
		for _, c := range b.Changes {
			next.Set(c.Key, c.Object)
		}
		if b.Revision >= head {
			t.index, t.at = next, b.Revision
			return nil
		}
	}
	return errors.New("the watch has ended")
}

func loadIndex(ctx context.Context, s store.Store, kinds []string) (*projects.Index, store.Revision, error) {
	raw, rev, err := store.ListRaw(ctx, s, kinds...)
	if err != nil {
		return nil, 0, err
	}
	x := projects.NewIndex(nil)
	for _, r := range raw {
		if o, err := v1.Kinds.Decode(r.JSON); err == nil { // what cannot be read is nobody's
			x.Set(r.Key, o)
		}
	}
	return x, rev, nil
}
