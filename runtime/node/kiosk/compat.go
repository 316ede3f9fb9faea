package kiosk

import (
	"context"
	"errors"

	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// wasSubmitted reports whether none of some files has been saved since the last revision.
func (d Directory) wasSubmitted(ctx context.Context, names []string) (bool, error) {
	set, err := d.Sets.Get(ctx, Set)
	if errors.Is(err, store.ErrNotFound) {
		return true, nil // release 0.2 kept no revisions
	} else if err != nil {
		return false, err
	}
	return set.Spec.Wanted.Name == d.request(manifest.Contents{Uses: d.paths(names)}).Version.Name, nil
}
