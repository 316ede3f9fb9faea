package mask

import (
	"bytes"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// formerValues returns an object, which may be nil, without the variables and commands that no longer run. A password that
// has moved to a Secret would stay readable in revisions and in tasks that have ended. It copies what it changes.
func formerValues(o meta.Object) meta.Object {
	t, isTask := o.(*v1.Task)
	if _, isRevision := o.(*v1.Revision); isRevision || isTask && t.Status.Phase.Terminal() {
		o = o.Clone()
		maskAll(reflect.ValueOf(o.SpecOf()))
	}
	return o
}

// MayHideFromViewers reports whether For may change a stored object for a viewer. It saves decoding the others.
func MayHideFromViewers(kind string, stored []byte) bool {
	if kind != v1.TaskKind.Name {
		return kind == v1.RevisionKind.Name || HasAddress(kind)
	}
	return slices.ContainsFunc([]v1.TaskPhase{v1.TaskComplete, v1.TaskFailed, v1.TaskRejected}, func(phase v1.TaskPhase) bool {
		return bytes.Contains(stored, []byte(phase))
	})
}
