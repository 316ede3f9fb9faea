// Package listwatch lists and follows the objects of one kind in a store.
package listwatch

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// List returns the objects of some kinds, which must all be of type T. It fails if one is damaged.
func List[T meta.Object](ctx context.Context, s store.Store, kinds ...string) (all []T, _ store.Revision, _ error) {
	raws, rev, err := store.ListRaw(ctx, s, kinds...)
	for _, raw := range raws {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return nil, 0, err
		}
		all = append(all, o.(T))
	}
	return all, rev, err
}

// Follow calls set for all objects of a kind, and again for each that changes, with nil for one that was deleted. It calls synced after
// each list. When the store fails, it pauses and lists again. It returns when ctx ends.
func Follow(ctx context.Context, s store.Store, kind string, pause time.Duration, set func(name string, o meta.Object), synced func()) {
	known := map[string]bool{}
	update := func(name string, o meta.Object) {
		if known[name] = o != nil; o == nil {
			delete(known, name)
		}
		set(name, o)
	}
	for ; ctx.Err() == nil; delay.Sleep(ctx, pause) {
		all, rev, err := store.ListRaw(ctx, s, kind)
		if err != nil {
			continue
		}
		listed := map[string]bool{}
		for _, raw := range all {
			if o, err := v1.Kinds.Decode(raw.JSON); err == nil {
				listed[raw.Key.Name] = true
				update(raw.Key.Name, o)
			}
		}
		for name := range known {
			if !listed[name] {
				update(name, nil)
			}
		}
		synced()
		watch(ctx, s, rev, kind, update)
	}
}

func watch(ctx context.Context, s store.Store, after store.Revision, kind string, update func(name string, o meta.Object)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for b := range s.Watch(ctx, after) {
		for _, c := range b.Changes {
			if c.Key.Kind == kind {
				update(c.Key.Name, c.Object)
			}
		}
		if b.Err != nil {
			return
		}
	}
}
