package store

import (
	"context"
	"errors"

	"warren.io/warren/apis/meta"
)

// checkChanges calls CheckChange of the kinds of all objects that are replaced.
func (a *admitted) checkChanges(ctx context.Context, ops []Op, old map[meta.Key]meta.Object) error {
	var wrong []error
	list := func(kind string) (objects []meta.Object) {
		all, _, err := ListRaw(ctx, a.Store, kind)
		wrong = append(wrong, err)
		for _, raw := range all {
			if o, err := a.kinds.Decode(raw.JSON); err == nil { // damaged objects are reported elsewhere
				objects = append(objects, o)
			}
		}
		return objects
	}
	for _, op := range ops {
		kind, _ := a.kinds.ByName(op.Key.Kind)
		if op.Verb != Put || kind.CheckChange == nil || old[op.Key] == nil {
			continue
		}
		invalid := &InvalidError{Key: op.Key}
		kind.CheckChange(old[op.Key], op.Object, list, &invalid.Problems)
		if invalid.Err() != nil {
			wrong = append(wrong, invalid)
		}
	}
	return errors.Join(wrong...)
}
