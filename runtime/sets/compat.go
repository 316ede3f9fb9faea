package sets

import (
	"context"
	"errors"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// ApplyDirectly applies a revision as release 0.2 does, without a way back. It is for the time in which a manager runs that release.
func (s Store) ApplyDirectly(ctx context.Context, r Request) (plan manifest.Plan, err error) {
	if r.Objects, _, err = kubernetes.KeepNames(ctx, s.Admit(s.Store), r.Objects); err != nil {
		return manifest.Plan{}, err
	}
	_, err = s.Store.Commit(ctx, store.Op{Verb: store.Delete, Key: keyOf(r.Set), Guard: store.Any}) // it would be outdated
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return manifest.Plan{}, err
	}
	ctx = store.WithAuthor(ctx, r.Version.By)
	err = retryConflicts(func() error {
		if plan, err = s.changesTo(ctx, r.Objects, s.requestOptions(ctx, &v1.Set{}, r)); err == nil {
			_, err = plan.Commit(ctx, s.Admit(s.Store))
		}
		return err
	})
	return plan, err
}

// WantedObjects returns the objects that were last submitted to a set, possibly by an earlier release.
func (s Store) WantedObjects(ctx context.Context, set *v1.Set) ([]meta.Object, error) {
	return s.objects(ctx, set.Spec.Wanted)
}
