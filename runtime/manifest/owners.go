package manifest

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// OtherSetError names the objects that belong to one other set. It matches ErrOtherSet.
type OtherSetError struct {
	Set     string
	Objects []string
}

func (e *OtherSetError) Error() string {
	text := fmt.Sprintf("%s: %v: ", Enumerate(e.Objects), ErrOtherSet)
	source, ok := sourceOf(e.Set)
	if !ok {
		return text + fmt.Sprintf("%q", e.Set)
	}
	return text + fmt.Sprintf("that of %s %s; to take over from it: warrenctl delete %[1]s/%[2]s, which leaves its objects running",
		strings.ToLower(source.Kind), source.Name)
}

func (e *OtherSetError) Unwrap() error { return ErrOtherSet }

// otherSets are the errors of a comparison about other sets, by set.
type otherSets map[string]*OtherSetError

// add notes an object of another set, and returns the errors with that of the set.
func (all otherSets) add(wrong []error, o meta.Object) []error {
	set := o.Meta().Labels[SetLabel]
	if all[set] == nil {
		all[set] = &OtherSetError{Set: set}
		wrong = append(wrong, all[set])
	}
	all[set].Objects = append(all[set].Objects, o.Key().String())
	return wrong
}

// sourceOf returns the GitSource or the Bundle of a set.
func sourceOf(set string) (meta.Key, bool) {
	if name, ok := strings.CutPrefix(set, v1.GitSetPrefix); ok {
		return meta.Key{Kind: v1.GitSourceKind.Name, Name: name}, true
	}
	name, ok := strings.CutPrefix(set, v1.BundleSetPrefix)
	return meta.Key{Kind: v1.BundleKind.Name, Name: name}, ok
}

// Orphans returns a function for Options.Inherits that selects the sets whose GitSource or Bundle is gone. It asks once for each set.
func Orphans(ctx context.Context, in store.Store) func(set string) bool {
	gone := map[string]bool{}
	return func(set string) bool {
		source, ok := sourceOf(set)
		if _, known := gone[set]; ok && !known {
			_, err := in.Get(ctx, source)
			gone[set] = errors.Is(err, store.ErrNotFound)
		}
		return gone[set]
	}
}
