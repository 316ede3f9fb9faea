package access

import (
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// checkContracts returns why no controller with one of these contracts makes a change, or nil. It holds controllers that run elsewhere to what
// they declare. old is nil at creation, new at deletion.
func checkContracts(all []control.Contract, old, new meta.Object) error {
	anyOf := func(f func(*control.Contract) bool) bool {
		return slices.ContainsFunc(all, func(c control.Contract) bool { return f(&c) })
	}
	mayCreate := func(kind string) bool { return anyOf(func(c *control.Contract) bool { return c.MayCreate(kind) }) }
	mayChange := func(kind, path string) bool {
		return anyOf(func(c *control.Contract) bool { return c.MayChange(kind, path) })
	}
	// ownFinalizers reports whether all finalizers that were added or removed are those of these controllers.
	ownFinalizers := func(kind string, old, new []string) bool {
		return !slices.ContainsFunc(slices.Concat(old, new), func(name string) bool {
			changed := slices.Contains(old, name) != slices.Contains(new, name)
			return changed && !anyOf(func(c *control.Contract) bool { return c.Name == name && c.Finalizes(kind) })
		})
	}
	switch {
	case old == nil:
		kind := new.Key().Kind
		k, known := v1.Kinds.ByName(kind)
		if !known || !mayCreate(kind) {
			return errors.New("agents may not create it")
		}
		for _, path := range meta.Diff(k.New(), new) {
			if !slices.Contains(createdFields, path) && !mayChange(kind, path) {
				return fmt.Errorf("agents may not set %s", path)
			}
		}
	case new == nil: // which is also how the last finalizer goes
		kind, m := old.Key().Kind, old.Meta()
		if (m.Deleted.IsZero() || len(m.Finalizers) == 0 || !ownFinalizers(kind, m.Finalizers, nil)) && !mayCreate(kind) {
			return errors.New("agents may not delete it")
		}
	default:
		kind := new.Key().Kind
		for _, path := range meta.Diff(old, new) {
			if path == "metadata.finalizers" && ownFinalizers(kind, old.Meta().Finalizers, new.Meta().Finalizers) {
				continue
			}
			if !mayChange(kind, path) {
				return fmt.Errorf("agents may not change %s", path)
			}
		}
	}
	return nil
}

// createdFields are the metadata that every creation writes.
var createdFields = []string{"metadata.name", "metadata.created", "metadata.generation"}
