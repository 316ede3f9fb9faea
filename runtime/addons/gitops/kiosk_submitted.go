package gitops

import (
	"context"
	"errors"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// submitted returns the objects of the last revision, or nil if one of some files has been saved since.
func (d Kiosk) submitted(ctx context.Context, names []string) ([]meta.Object, error) {
	set, err := d.Sets.Get(ctx, KioskSet)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, err
	}
	if err == nil && set.Spec.Wanted.Name != "" {
		if set.Spec.Wanted.Name != d.request(manifest.Contents{Uses: d.paths(names)}).Version.Name {
			return nil, nil
		}
		if objects, err := d.Sets.WantedObjects(ctx, set); err == nil || sets.IsTemporary(err) {
			return objects, err
		}
	}
	// Without a revision, the services tell what runs. A damaged one must not keep the files from replacing it.
	return manifest.ListKinds(ctx, d.Sets.Store, v1.ServiceKind.Name)
}
