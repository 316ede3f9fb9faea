package why

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// backupFile is a file with a backup of a volume.
type backupFile struct {
	node    string // "" for the machine of a user
	path    string
	made    time.Time
	problem string // why it cannot be restored now
}

// String returns the file as restore takes it.
func (f backupFile) String() string {
	if f.node == "" {
		return f.path
	}
	return f.node + ":" + f.path
}

// backupFiles returns the files of a volume that the cluster knows, newest first: those that nodes report, and the last
// ones that were made by the schedule and by hand. After a recovery, those two are as old as the backup of the cluster.
func (v *Input) backupFiles(x *v1.Volume) (all []backupFile) {
	add := func(f backupFile) {
		if !slices.ContainsFunc(all, func(known backupFile) bool { return known.path == f.path }) {
			f.problem = v.fileProblem(x, f)
			all = append(all, f)
		}
	}
	data := v1.DataID(x.Metadata.Name, x.Metadata.UID)
	for _, n := range objectsOf[v1.Node](v) {
		for _, f := range n.Status.BackupFiles {
			if f.Data == data && v1.Supports(n, v1.FeatureBackupTargets) {
				add(backupFile{node: n.Metadata.Name, path: f.Path, made: f.Time})
			}
		}
	}
	if last := x.Status.Backup; last.File != "" {
		add(backupFile{node: cmp.Or(x.Spec.Backup.Node, x.Status.Node), path: last.File, made: last.Time})
	}
	if op := v1.NewestBackups(objectsOf[v1.VolumeOperation](v))[x.Metadata.Name]; op != nil {
		f := backupFile{path: op.Spec.File, made: op.Metadata.Created}
		if node, file, ok := strings.Cut(f.path, ":/"); ok && meta.CheckName(node) == "" {
			f.node, f.path = node, "/"+file
		}
		add(f)
	}
	slices.SortStableFunc(all, func(a, b backupFile) int { return b.made.Compare(a.made) })
	return all
}

func (v *Input) fileProblem(x *v1.Volume, f backupFile) string {
	n := get[v1.Node](v, f.node)
	switch {
	case f.node == "":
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
func (f backupFile) inOwnDir() bool { return strings.HasSuffix(path.Dir(f.path), "/volumes/backups") }

// inDirOf reports whether a file is in the directory of a volume's schedule.
func (f backupFile) inDirOf(x *v1.Volume) bool {
	return f.node == x.Status.Node && path.Dir(f.path) == x.Spec.Backup.Directory
}

// listsBackups reports whether status.backupFiles of a node is complete.
func (v *Input) listsBackups(n *v1.Node) bool {
	if self := get[v1.Node](v, v.Node); self != nil && self != n && self.Status.Role == v1.RoleWorker {
		return false // a worker sees little of other nodes
	}
	managersKnow := v1.ManagerLacking(objectsOf[v1.Node](v), v1.FeatureBackupTargets) == nil
	return managersKnow && v1.Supports(n, v1.FeatureBackupTargets) && len(n.Status.BackupFiles) < v1.MaxBackupFiles
}

// newestBackup returns the newest good file: one that can be restored now, and is not known to share the data's disk.
func (v *Input) newestBackup(x *v1.Volume) (file string, made time.Time) {
	dirSharesDisk := x.Status.Backup.Conditions.Find(v1.ConditionBackedUp).Reason == v1.ReasonSameDisk
	for _, f := range v.backupFiles(x) {
		sharesDisk := f.node == x.Status.Node && f.inOwnDir() || dirSharesDisk && f.inDirOf(x)
		if f.problem == "" && !sharesDisk {
			return f.String(), f.made
		}
	}
	return "", time.Time{}
}
