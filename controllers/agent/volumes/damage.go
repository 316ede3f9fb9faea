package volumes

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// damageOf returns the condition DiskFault of a volume whose data is damaged, or the zero value.
func damageOf(v *v1.Volume) meta.Condition {
	if c := v.Status.Conditions.Find(v1.ConditionDiskFault); c.Reason == v1.ReasonDamaged {
		return c
	}
	return meta.Condition{}
}

// reportDamage makes the host's sign of damage a fault of the volume's disk, for as long as the host has it.
func reportDamage(tx *control.Tx, v *v1.Volume, sign string) {
	if sign == damageOf(v).Message {
		return
	}
	is := workingDisk
	if sign != "" {
		is.Status, is.Reason, is.Message = meta.True, v1.ReasonDamaged, sign
	}
	control.Modify(tx, v, func(v *v1.Volume) { v.Status.Conditions = v.Status.Conditions.With(is, tx.Now()) })
}
