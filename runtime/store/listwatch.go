package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
)

// This file finds, lists and follows objects in a store.

// ListOf returns the objects of some kinds, which must all be of type T. It fails if one is damaged.
func ListOf[T meta.Object](ctx context.Context, s Store, kinds ...string) (all []T, _ Revision, _ error) {
	raws, rev, err := ListRaw(ctx, s, kinds...)
	for _, raw := range raws {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return nil, 0, err
		}
		all = append(all, o.(T))
	}
	return all, rev, err
}

// Find is Get, but returns nil for an object that does not exist.
func Find(ctx context.Context, s Store, key meta.Key) (meta.Object, error) {
	o, err := s.Get(ctx, key)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return o, err
}

// Follow calls set for all objects of a kind, and again for each that changes, with nil for one that was deleted. It calls synced after
// each list. When the store fails, it pauses and lists again. It returns when ctx ends.
func Follow(ctx context.Context, s Store, kind string, pause time.Duration, set func(name string, o meta.Object), synced func()) {
	FollowKinds(ctx, s, []string{kind}, pause, func(key meta.Key, o meta.Object) { set(key.Name, o) }, synced)
}

// FollowKinds is like Follow for several kinds, with one watch.
func FollowKinds(ctx context.Context, s Store, kinds []string, pause time.Duration, set func(meta.Key, meta.Object), synced func()) {
	known := map[meta.Key]bool{}
	update := func(key meta.Key, o meta.Object) {
		if known[key] = o != nil; o == nil {
			delete(known, key)
		}
		set(key, o)
	}
	for ; ctx.Err() == nil; delay.Sleep(ctx, pause) {
		all, rev, err := ListRaw(ctx, s, kinds...)
		if err != nil {
			continue
		}
		listed := map[meta.Key]bool{}
		for _, raw := range all {
			if o, err := v1.Kinds.Decode(raw.JSON); err == nil {
				listed[raw.Key] = true
				update(raw.Key, o)
			}
		}
		for key := range known {
			if !listed[key] {
				update(key, nil)
			}
		}
		synced()
		watchKinds(ctx, s, rev, kinds, update)
	}
}

func watchKinds(ctx context.Context, s Store, after Revision, kinds []string, update func(meta.Key, meta.Object)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for b := range s.Watch(ctx, after) {
		for _, c := range b.Changes {
			if slices.Contains(kinds, c.Key.Kind) {
				update(c.Key, c.Object)
			}
		}
		if b.Err != nil {
			return
		}
	}
}
