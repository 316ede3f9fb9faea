package health

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// assessBackupFiles says whether the scheduled backups that were made of a volume would survive the loss of its disk.
func (v *Input) assessBackupFiles(x *v1.Volume) Assessment {
	spec, c := x.Spec.Backup, x.Status.Backup.Conditions.Find(v1.ConditionBackedUp)
	holder := Get[v1.Node](v, spec.Node)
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
	return slices.ContainsFunc(v.BackupFiles(x), func(f BackupFile) bool {
		elsewhere := f.Node != "" && f.Node != x.Status.Node
		return elsewhere && f.Problem == "" && (mayBeUnreported || !f.Made.Before(last))
	})
}

// BackupFile is a file with a backup of a volume.
type BackupFile struct {
	Node    string // "" for the machine of a user
	path    string
	Made    time.Time
	Problem string // why it cannot be restored now
}

// String returns the file as restore takes it.
func (f BackupFile) String() string {
	if f.Node == "" {
		return f.path
	}
	return f.Node + ":" + f.path
}

// BackupFiles returns the files of a volume that the cluster knows, newest first: those that nodes report, and the last
// ones that were made by the schedule and by hand. After a recovery, those two are as old as the backup of the cluster.
func (v *Input) BackupFiles(x *v1.Volume) (all []BackupFile) {
	add := func(f BackupFile) {
		if !slices.ContainsFunc(all, func(known BackupFile) bool { return known.path == f.path }) {
			f.Problem = v.fileProblem(x, f)
			all = append(all, f)
		}
	}
	data := v1.DataID(x.Metadata.Name, x.Metadata.UID)
	for _, n := range ObjectsOf[v1.Node](v) {
		for _, f := range n.Status.BackupFiles {
			if f.Data == data {
				add(BackupFile{Node: n.Metadata.Name, path: f.Path, Made: f.Time})
			}
		}
	}
	if last := x.Status.Backup; last.File != "" {
		add(BackupFile{Node: cmp.Or(x.Spec.Backup.Node, x.Status.Node), path: last.File, Made: last.Time})
	}
	if op := v1.NewestBackups(ObjectsOf[v1.VolumeOperation](v))[x.Metadata.Name]; op != nil {
		f := BackupFile{path: op.Spec.File, Made: op.Metadata.Created}
		if node, file, ok := strings.Cut(f.path, ":/"); ok && meta.CheckName(node) == "" {
			f.Node, f.path = node, "/"+file
		}
		add(f)
	}
	slices.SortStableFunc(all, func(a, b BackupFile) int { return b.Made.Compare(a.Made) })
	return all
}

func (v *Input) fileProblem(x *v1.Volume, f BackupFile) string {
	n := Get[v1.Node](v, f.Node)
	switch {
	case f.Node == "":
		return ""
	case n == nil:
		return "its node was removed"
	case n.Status.State == v1.NodeDown:
		return "its node is down"
	}
	listed := slices.ContainsFunc(n.Status.BackupFiles, func(b v1.BackupFile) bool { return b.Path == f.path })
	if (f.inOwnDir() || f.inDirOf(x)) && !listed && v.listsBackups(n) {
		return "its node does not find it"
	}
	return ""
}

// inOwnDir reports whether a file is in the directory that every node has for backups, beside its volumes.
func (f BackupFile) inOwnDir() bool { return strings.HasSuffix(path.Dir(f.path), "/volumes/backups") }

// inDirOf reports whether a file is in the directory of a volume's schedule.
func (f BackupFile) inDirOf(x *v1.Volume) bool {
	return f.Node == x.Status.Node && path.Dir(f.path) == x.Spec.Backup.Directory
}

// listsBackups reports whether status.backupFiles of a node is complete.
func (v *Input) listsBackups(n *v1.Node) bool {
	if self := Get[v1.Node](v, v.Node); self != nil && self != n && self.Status.Role == v1.RoleWorker {
		return false // a worker sees little of other nodes
	}
	hasReported := n.Status.Version != ""
	return hasReported && len(n.Status.BackupFiles) < v1.MaxBackupFiles
}

// NewestBackup returns the newest good file: one that can be restored now, and is not known to share the data's disk.
func (v *Input) NewestBackup(x *v1.Volume) (file string, made time.Time) {
	dirSharesDisk := x.Status.Backup.Conditions.Find(v1.ConditionBackedUp).Reason == v1.ReasonSameDisk
	for _, f := range v.BackupFiles(x) {
		sharesDisk := f.Node == x.Status.Node && f.inOwnDir() || dirSharesDisk && f.inDirOf(x)
		if f.Problem == "" && !sharesDisk {
			return f.String(), f.Made
		}
	}
	return "", time.Time{}
}
