package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Override makes a repository, a bundle or the kiosk directory leave some objects alone until they are released. It
// overrides all of them or none, and takes the role admin. set is the set of the source. If it is empty, each object
// has to exist and to come from a source.
func Override(ctx context.Context, s store.Store, set string, objects ...meta.Key) error {
	return changeOverrides(ctx, s, objects, func(_ *v1.Cluster, key meta.Key) (string, error) {
		return managingSet(ctx, s, set, key)
	})
}

// ReleaseOverride gives overridden objects back to their sources, which restore them at once.
func ReleaseOverride(ctx context.Context, s store.Store, objects ...meta.Key) error {
	return changeOverrides(ctx, s, objects, func(c *v1.Cluster, key meta.Key) (string, error) {
		if !slices.ContainsFunc(v1.Overrides(c), func(o v1.Override) bool { return o.Object == key }) {
			return "", fmt.Errorf("%s is not overridden", refName(key))
		}
		return "", nil
	})
}

// changeOverrides records for each object the set that setOf returns, in one commit.
func changeOverrides(ctx context.Context, s store.Store, objects []meta.Key,
	setOf func(*v1.Cluster, meta.Key) (string, error)) error {
	return store.RetryOnConflict(attempts, func() error {
		was, err := s.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
		if err != nil {
			return err
		}
		next := meta.CloneOf(was.(*v1.Cluster))
		for _, key := range objects {
			set, err := setOf(was.(*v1.Cluster), key)
			if err != nil {
				return err
			}
			v1.SetOverride(next, set, key)
		}
		_, err = s.Commit(ctx, store.UpdateOp(next))
		return err
	})
}

// managingSet returns the set of the source that manages an object. named, if not empty, is what the user takes it to be.
func managingSet(ctx context.Context, s store.Store, named string, key meta.Key) (string, error) {
	set := named
	switch o, err := s.Get(ctx, key); {
	case errors.Is(err, store.ErrNotFound) && named != "":
		if kind, ok := v1.Kinds.ByName(key.Kind); !ok || !kind.UserWritable() {
			return "", fmt.Errorf("%s cannot come from a manifest", refName(key))
		}
		if why := meta.CheckName(key.Unwrap().Name); why != "" {
			return "", fmt.Errorf("%s: %s", refName(key), why)
		}
	case err != nil:
		return "", err
	case named != "" && o.Meta().Labels[SetLabel] != named:
		return "", fmt.Errorf("%s does not belong to the set %s", refName(key), named)
	case key.Kind == v1.TaskKind.Name: // it has the label of its service
		return "", fmt.Errorf("%s cannot come from a manifest", refName(key))
	default:
		set = o.Meta().Labels[SetLabel]
	}
	_, err := s.Get(ctx, meta.Key{Kind: v1.SetKind.Name, Name: set})
	if set == "" || errors.Is(err, store.ErrNotFound) {
		return "", fmt.Errorf("%s does not come from a repository, a bundle or the kiosk directory, so nothing reverts changes to it",
			refName(key))
	}
	return set, err
}
