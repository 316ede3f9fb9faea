package reconciler

import (
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/ties"
)

// recordCompanions notes on each volume which others the service writes with it, so that they are copied and restored
// together, also while it has no task. It reports whether the commit had room.
func (o *observed) recordCompanions(tx *control.Tx) bool {
	if !o.svc.Metadata.Deleted.IsZero() {
		return true
	}
	own := slices.DeleteFunc(slices.Clone(o.all), func(t *v1.Task) bool {
		return t.Metadata.Owner.UID != o.svc.Metadata.UID || len(t.Spec.Volumes()) == 0
	})
	beside := ties.WrittenBeside(own)
	for _, name := range meta.SortedKeys(beside) {
		v, exists := o.volume(name)
		if !exists || v.Metadata.UID == 0 {
			continue
		}
		all := ties.CompanionsOf(v)
		maps.DeleteFunc(all, func(service string, _ []string) bool { return o.isGone(service) })
		all.Set(o.svc.Metadata.Name, beside[name])
		if all.IsRecordedOn(v) {
			continue
		}
		if tx.Room() == 0 {
			return false
		}
		control.Modify(tx, v, all.Record)
	}
	return true
}
