package boundary

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// View is a store as somebody reads and writes it who is limited to projects. What is hidden is not found.
type View struct {
	// Inner has the rights of the user's role. View only narrows it.
	Inner    store.Store
	Tracker  *Tracker
	Projects []string
	// Set is the set of a git source that writes, or "".
	Set string
	// Self is the User who asks, or the zero key.
	Self meta.Key
	// OnDenied, if set, is called for each write that the boundary refuses.
	OnDenied func(error)
}

func (v View) visible(s projects.Scope, o meta.Object) meta.Object {
	if o != nil && o.Key() == v.Self {
		return o
	}
	return s.Visible(o)
}

// Get implements store.Store.
func (v View) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	var o meta.Object
	var err error
	if !projects.IsHidden(key.Kind) || key == v.Self {
		if o, err = store.Find(ctx, v.Inner, key); err != nil {
			return nil, err
		}
	}
	s, err := v.Tracker.Scope(ctx, v.Projects)
	if err != nil {
		return nil, err
	}
	if o = v.visible(s, o); o == nil {
		return nil, fmt.Errorf("%s: %w", key, store.ErrNotFound)
	}
	return o, nil
}

// List implements store.Store.
func (v View) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	return v.list(ctx, nil)
}

// ListRaw implements store.RawLister.
func (v View) ListRaw(ctx context.Context, kinds ...string) (raw []store.RawObject, _ store.Revision, _ error) {
	all, rev, err := v.list(ctx, kinds)
	for _, o := range all {
		data, err := meta.Encode(o)
		if err != nil {
			return nil, 0, err
		}
		raw = append(raw, store.RawObject{Key: o.Key(), JSON: data})
	}
	return raw, rev, err
}

func (v View) list(ctx context.Context, kinds []string) (all []meta.Object, _ store.Revision, _ error) {
	raw, rev, err := store.ListRaw(ctx, v.Inner, kinds...)
	if err != nil {
		return nil, 0, err
	}
	s, err := v.Tracker.Scope(ctx, v.Projects)
	if err != nil {
		return nil, 0, err
	}
	for _, r := range raw {
		isForeign := slices.Contains(projects.Kinds, r.Key.Kind) && s.Get(r.Key) != nil && !s.OwnsKey(r.Key)
		if isForeign || projects.IsHidden(r.Key.Kind) && r.Key != v.Self {
			continue
		}
		if o, err := v1.Kinds.Decode(r.JSON); err == nil {
			if o = v.visible(s, o); o != nil {
				all = append(all, o)
			}
		}
	}
	return all, rev, nil
}

// Watch implements store.Store. Every commit comes through, with or without changes.
func (v View) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	out := make(chan store.Batch)
	go func() {
		defer close(out)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if err := v.watch(ctx, after, out); err != nil {
			chans.Send(ctx, out, store.Batch{Err: err})
		}
	}()
	return out
}

func (v View) watch(ctx context.Context, after store.Revision, out chan<- store.Batch) error {
	all, listed, err := v.List(ctx)
	if err != nil {
		return err
	}
	s, indexed, err := v.Tracker.scope(ctx, v.Projects)
	if err != nil {
		return err
	}
	s.Index = s.Clone()
	shown := map[meta.Key]bool{} // so that only these are reported as deleted
	for _, o := range all {
		shown[o.Key()] = true
	}
	for b := range v.Inner.Watch(ctx, after) {
		if b.Err == nil && b.Revision > indexed {
			b.Err = follow(s, b.Changes)
		}
		if b.Err != nil {
			return b.Err
		}
		var changes []store.Change
		for _, c := range b.Changes {
			o := v.visible(s, c.Object)
			wentEarly := c.Object == nil && b.Revision <= listed && wasOwn(s, c.Key)
			if o != nil || shown[c.Key] || wentEarly {
				changes = append(changes, store.Change{Key: c.Key, Object: o})
			}
			if shown[c.Key] = true; o == nil {
				delete(shown, c.Key)
			}
		}
		if !chans.Send(ctx, out, store.Batch{Revision: b.Revision, Changes: changes}) {
			break
		}
	}
	return nil
}

// wasOwn judges by its name an object that was deleted between the caller's list and its watch.
func wasOwn(s projects.Scope, key meta.Key) bool {
	if projects.IsHidden(key.Kind) {
		return false
	}
	if workload := s.WorkloadOfTask(key.Name); key.Kind == v1.TaskKind.Name && workload != (meta.Key{}) {
		return s.OwnsKey(workload)
	}
	return key.Kind == v1.NodeKind.Name || s.Has(s.NamedAfter(key.Name))
}

// follow applies a commit to the index of a watch. It returns why the watch has to end, or nil.
func follow(s projects.Scope, changes []store.Change) (err error) {
	for _, c := range changes {
		old := s.Get(c.Key)
		if old != nil && c.Object != nil && s.Has(projects.Recorded(old)) != s.Has(projects.Recorded(c.Object)) {
			// Its tasks and events go with it, but do not change. This error makes a watcher list again.
			err = fmt.Errorf("an object has changed its project: %w", store.ErrCompacted)
		}
		s.Index.Set(c.Key, c.Object)
	}
	return err
}
