package schedule

import (
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/ties"
)

// Sharing returns the volumes that are copied in one pause with v, and those of them that have its schedule. Both include v.
func Sharing(tx *control.Tx, v *v1.Volume, hasSameSchedule func(*v1.Volume) bool) (together, alike []*v1.Volume) {
	together = ties.Together(v, func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](tx, name) })
	return together, slices.DeleteFunc(slices.Clone(together), func(other *v1.Volume) bool { return !hasSameSchedule(other) })
}

// Belonging returns the names of the volumes that belong with one, and its own.
func Belonging(s *control.Snapshot, key meta.Key) []string {
	get := func(name string) (*v1.Volume, bool) {
		o, exists := s.Get(meta.Key{Kind: v1.VolumeKind.Name, Name: name})
		v, isVolume := o.(*v1.Volume)
		return v, exists && isVolume
	}
	v, exists := get(key.Name)
	if !exists {
		return []string{key.Name}
	}
	var names []string
	for _, other := range ties.Belonging(v, get) {
		names = append(names, other.Metadata.Name)
	}
	return names
}

// FormerCompanions returns the names of the volumes that a volume was written with before a change. One of them may have
// left its schedule to that volume.
func FormerCompanions(old, _ meta.Object) []string {
	if v, existed := old.(*v1.Volume); existed {
		return slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(ties.CompanionsOf(v)))...)))
	}
	return nil
}
