package sets

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// Overridden returns the objects that the source of a set has to leave alone.
func (s Store) Overridden(ctx context.Context, set string) ([]meta.Key, error) {
	o, err := s.Store.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, err
	}
	cluster, _ := o.(*v1.Cluster)
	return v1.OverriddenIn(cluster, set), nil
}

// changesTo plans how a source brings the cluster to some manifests. Every plan of a source is made here, whether it
// applies, prunes, corrects drift or rolls back, so none of them has a step for an overridden object.
func (s Store) changesTo(ctx context.Context, objects []meta.Object, o manifest.Options) (manifest.Plan, error) {
	overridden, err := s.Overridden(ctx, o.Set)
	if err != nil {
		return manifest.Plan{}, err
	}
	isOverridden := func(key meta.Key) bool { return slices.Contains(overridden, key) }
	rest := slices.DeleteFunc(withoutImports(objects...), func(o meta.Object) bool { return isOverridden(o.Key()) })
	if len(rest) == 0 && len(objects) > 0 {
		return manifest.Plan{}, nil
	}
	if o.Keeps, err = s.keepOverridden(ctx, overridden, o.Keeps); err != nil {
		return manifest.Plan{}, err
	}
	plan, refusal := manifest.Compare(ctx, s.Admit(s.Store), rest, o)
	// A Compose service takes its Ingresses with it, whatever Keeps says.
	plan.Steps = slices.DeleteFunc(plan.Steps, func(step manifest.Step) bool { return isOverridden(step.Key) })

	// If an admin has overridden and changed an object meanwhile, the guard of its step would not protect the change.
	latest, err := s.Overridden(ctx, o.Set)
	if err == nil && !slices.Equal(latest, overridden) {
		err = fmt.Errorf("the overrides have changed: %w", store.ErrConflict)
	}
	if err != nil {
		return manifest.Plan{}, err
	}
	return plan, refusal
}

// keepOverridden extends keeps, which may be nil, by overridden objects and by what they use. Admission would refuse to
// prune the latter, and with it the whole revision.
func (s Store) keepOverridden(ctx context.Context, overridden []meta.Key, keeps func(meta.Key) bool) (func(meta.Key) bool, error) {
	kept := slices.Clone(overridden)
	for _, key := range overridden {
		o, err := s.Store.Get(ctx, key)
		if errors.Is(err, store.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, err
		}
		if user, ok := o.SpecOf().(meta.Referrer); ok {
			kept = append(kept, user.References()...)
		}
	}
	return func(key meta.Key) bool { return slices.Contains(kept, key) || keeps != nil && keeps(key) }, nil
}

// limitTo drops the steps of a plan that are not about one of some objects.
func limitTo(plan *manifest.Plan, objects []meta.Key) {
	plan.Steps = slices.DeleteFunc(plan.Steps, func(step manifest.Step) bool { return !slices.Contains(objects, step.Key) })
}
