package sets

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// KeptObjects returns the objects of all revisions that a set may apply or return to.
func (s Store) KeptObjects(ctx context.Context, set *v1.Set) (all []meta.Object, _ error) {
	seen := map[string]bool{"": true}
	for _, v := range v1.SetVersions(set) {
		if seen[v.Content] {
			continue
		}
		seen[v.Content] = true
		objects, err := s.objects(ctx, v)
		if err != nil {
			return nil, fmt.Errorf("revision %d of %s: %w", v.Number, set.Key(), err)
		}
		all = append(all, objects...)
	}
	return all, nil
}
