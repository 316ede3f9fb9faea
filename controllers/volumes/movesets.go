package volumes

import (
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/ties"
)

// The scheduler takes the volumes that are written together along with the one that a move names.

// movingWith returns the other volumes that go where v goes.
func (r *run) movingWith(v *v1.Volume) []*v1.Volume {
	set := ties.Together(v, func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](r.tx, name) })
	return slices.DeleteFunc(set, func(other *v1.Volume) bool { return other == v })
}

// splitsSet returns why a move would part a volume from one that its tasks need, or "".
func (r *run) splitsSet(v *v1.Volume, to string) string {
	if v.Status.Node == to && v.Status.Move.To == "" {
		return ""
	}
	for _, other := range r.movingWith(v) {
		if name := other.Metadata.Name; placement.VolumeNode(other, to) != to {
			return fmt.Sprintf("its tasks also write volume %s, whose spec.node names node %s; "+
				"move both: warrenctl volume move %[1]s --to %[3]s", name, other.Spec.Node, to)
		}
	}
	return ""
}

// laterMove returns a newer operation that wants another volume of the set on another node, or nil.
func (r *run) laterMove(v *v1.Volume, op *v1.VolumeOperation) *v1.VolumeOperation {
	set := r.movingWith(v)
	for _, other := range control.List[v1.VolumeOperation](r.tx) {
		isMoving := other.Spec.Type == v1.OperationMove && other.Status.Phase == v1.OperationRunning
		isOfSet := slices.ContainsFunc(set, func(x *v1.Volume) bool { return x.Metadata.Name == other.Spec.Volume })
		if isMoving && isOfSet && other.Metadata.UID > op.Metadata.UID && other.Spec.Node != op.Spec.Node {
			return other
		}
	}
	return nil
}
