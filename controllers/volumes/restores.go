package volumes

import (
	"maps"
	"strconv"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/policy/ties"
)

// noteReplaced records that an operation has given a volume other data, which may lack migrations.
func (r *run) noteReplaced(v *v1.Volume, op *v1.VolumeOperation) {
	if v1.ManagerLacking(control.List[v1.Node](r.tx), v1.FeatureCheckpoints) != nil {
		return
	}
	restore := v1.VolumeRestore{ID: strconv.FormatInt(op.Status.Turn, 10), DataTime: provenance.DataTimeOf(op)}
	companions := ties.CompanionsOf(v)
	maps.DeleteFunc(companions, func(service string, _ []string) bool {
		companion, _ := ties.Superseded(v, service, func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](r.tx, name) })
		return companion != "" // that was true of its earlier data
	})
	control.Modify(r.tx, v, func(v *v1.Volume) {
		v.Status.Replaced = restore
		v.Metadata.Annotate(ties.AnnotationWrittenWith, companions.String())
	})
}
