package sets

import (
	"context"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// spared returns what a failed revision has created, and a rollback to some objects must not delete: Notifications, which have yet to tell
// of the failure, and the Secrets that they use. The same goes for the Secrets of sources, which a rollback keeps, too.
func (s Store) spared(ctx context.Context, set *v1.Set, objects []meta.Object, keeps func(meta.Key) bool) (map[meta.Key]bool, error) {
	all, _, err := store.ListRaw(ctx, s.Store, v1.NotificationKind.Name, v1.GitSourceKind.Name, v1.BundleKind.Name)
	if err != nil {
		return nil, err
	}
	spared := map[meta.Key]bool{}
	for _, raw := range all {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil || slices.ContainsFunc(objects, func(o meta.Object) bool { return o.Key() == raw.Key }) {
			continue // damage is reported elsewhere
		}
		keys := o.SpecOf().(meta.Referrer).References()
		if raw.Key.Kind == v1.NotificationKind.Name {
			keys = append(keys, raw.Key)
		} else if !keeps(raw.Key) {
			continue
		}
		for _, key := range keys {
			o, err := s.Store.Get(ctx, key)
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return nil, err
			}
			spared[key] = err == nil && o.Meta().UID > set.Status.Since // what is older leaves the set, and stays that way
		}
	}
	return spared, nil
}
