package admission

import (
	"context"
	"errors"
	"fmt"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/imagechoice"
	"warren.io/warren/runtime/store"
)

// CheckImageRemoval refuses to remove the ImageCopy of a tag while an earlier import of that tag is in use. Only the record
// shows that such an image has no registry, so managers would neither keep it nor back it up.
func CheckImageRemoval(ctx context.Context, s store.Store, isRemoved func(*v1.ImageCopy) bool) error {
	objects, err := manifest.ListKinds(ctx, s, imagechoice.KindsWithImports()...)
	if err != nil {
		return err
	}
	if user, image := imagechoice.Orphan(objects, isRemoved); user != nil {
		return fmt.Errorf("%w: %s runs another image of that name, which would lose its copies and backups; update or delete "+
			"that first, or give its image a name: warrenctl image tag %s NAME", host.ErrImageNeeded, user.Key(), image)
	}
	return nil
}

func (g Guard) checkDeletedImages(ctx context.Context, ops []store.Op) error {
	deleted := map[string]bool{}
	for _, op := range ops {
		if op.Verb == store.Delete && op.Key.Kind == v1.ImageCopyKind.Name {
			deleted[op.Key.Name] = true
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	err := CheckImageRemoval(ctx, g.Store, func(c *v1.ImageCopy) bool { return deleted[c.Metadata.Name] })
	if errors.Is(err, host.ErrImageNeeded) {
		return fmt.Errorf("delete %s: %w: %w", v1.ImageCopyKind.Name, store.ErrForbidden, err)
	}
	return err
}
