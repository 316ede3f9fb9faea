package why

import (
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// assessBackupFiles says whether the scheduled backups that were made of a volume would survive the loss of its disk.
func (v *Input) assessBackupFiles(x *v1.Volume) Assessment {
	spec, c := x.Spec.Backup, x.Status.Backup.Conditions.Find(v1.ConditionBackedUp)
	holder := get[v1.Node](v, spec.Node)
	switch {
	case spec.Every == 0, x.Status.Backup.File == "":
	case spec.Node != "" && spec.Node == x.Status.Node:
		return assessed(Degraded, v1.ReasonSameDisk,
			"its backups would be lost with the data, on its own node %s; set spec.backup.node to another", spec.Node)
	case spec.Node == "" && c.Reason == v1.ReasonSameDisk:
		return assessed(Degraded, v1.ReasonSameDisk,
			"its backups would be lost with the data, on the same disk; mount another at %s, or use spec.backup.node",
			spec.Directory)
	case spec.Node == "":
	case holder == nil:
		return assessed(Degraded, v1.ReasonBackupUnavailable,
			"its backups were on node %s, which was removed; set spec.backup.node to another", spec.Node)
	case holder.Status.State == v1.NodeDown:
		return assessed(Degraded, ReasonNodeDown, "its backups are on node %s, which is down", spec.Node).
			because(holder.Key())
	case !v.within(c.TransitionTime, startTime) && !v.hasRecentBackup(x): // the two nodes report separately
		return assessed(Degraded, v1.ReasonBackupUnavailable, "its last backup is no longer on node %s", spec.Node)
	}
	return Assessment{}
}

// hasRecentBackup reports whether another node has the last scheduled backup of a volume, or one that is nearly as new.
func (v *Input) hasRecentBackup(x *v1.Volume) bool {
	last := x.Status.Backup.Time
	mayBeUnreported := v.within(last, min(time.Duration(x.Spec.Backup.Every), time.Hour)+startTime)
	return slices.ContainsFunc(v.backupFiles(x), func(f backupFile) bool {
		elsewhere := f.node != "" && f.node != x.Status.Node
		return elsewhere && f.problem == "" && (mayBeUnreported || !f.made.Before(last))
	})
}
