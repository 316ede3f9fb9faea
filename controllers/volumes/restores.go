package volumes

import (
	"strconv"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/provenance"
)

// noteReplaced records that an operation has given a volume other data, which may lack migrations.
func (r *run) noteReplaced(v *v1.Volume, op *v1.VolumeOperation) {
	if v1.ManagerLacking(control.List[v1.Node](r.tx), v1.FeatureCheckpoints) != nil {
		return
	}
	restore := v1.VolumeRestore{ID: strconv.FormatInt(op.Status.Turn, 10), DataTime: provenance.DataTimeOf(op)}
	control.Modify(r.tx, v, func(v *v1.Volume) { v.Status.Replaced = restore })
}
