package volumes

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// requested returns the kept data that spec.adopt names. It is put in place before a task needs it, because warrenctl 0.2 restores by
// writing that field, and the next apply removes it.
func (r *run) requested(v *v1.Volume) []v1.KeptCopy {
	n, ok := control.Get[v1.Node](r.tx, v.Spec.Node)
	if !ok || v.Spec.Adopt == "" || v.Status.Node != "" || !v.Metadata.Deleted.IsZero() {
		return nil
	}
	return slices.DeleteFunc(v1.AllKept([]*v1.Node{n}, control.List[v1.Volume](r.tx)), func(c v1.KeptCopy) bool {
		return c.ID != v.Spec.Adopt || c.Form == v1.KeptSnapshots
	})
}
