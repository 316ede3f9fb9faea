package volumes

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

var storageTexts = map[v1.VolumeStorage]string{
	v1.StoragePlain:   "it is in a plain directory",
	v1.StorageOwnDisk: "it is on a disk of its own",
	v1.StorageReflink: "it is on XFS or Btrfs",
	v1.StoragePool:    "it is in the automatic pool",
}

// reportStorage reports what the data is on, and how far its conversion is. Lost data keeps its last storage, which a
// restore then gets again.
func (c Controller) reportStorage(tx *control.Tx, v *v1.Volume, s host.VolumeState) {
	was := &v.Status
	hasMoved := s.Storage != "" && s.Storage != was.Storage()
	isCurrent := !hasMoved && s.Conversion.Copied == was.Conversion.Copied
	if isCurrent || s.Ended {
		return
	}
	control.Modify(tx, v, func(v *v1.Volume) {
		if hasMoved {
			storage := meta.Condition{Type: v1.ConditionStorage, Status: meta.True, Reason: string(s.Storage), Message: storageTexts[s.Storage]}
			v.Status.Conditions = v.Status.Conditions.With(storage, tx.Now())
		}
		v.Status.Conversion.Copied, v.Status.Conversion.Error = s.Conversion.Copied, s.Conversion.Error
	})
}
