package backups

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// localDir returns the directory of a volume's backups, as the host names it, unless they go to another node.
func (c *Files) localDir(v *v1.Volume) (dir string, local bool) {
	return v.Spec.Backup.Directory, cmp.Or(v.Spec.Backup.Node, c.Node) == c.Node
}

// listings returns what is in the node's own directory and in those of its volumes, and whether all have been read.
func (c *Files) listings(volumes []*v1.Volume) (all map[string]host.BackupListing, complete bool) {
	lister, ok := c.Host.(host.BackupLister)
	if !ok {
		return nil, false
	}
	dirs := map[string]bool{"": true}
	for _, v := range volumes {
		dirs[v.Spec.Backup.Directory] = true
	}
	all = lister.ListBackups(meta.SortedKeys(dirs))
	return all, len(all) == len(dirs)
}

// judgeLast returns the condition for the last backup of a volume, as its directory is now.
// known is false while that has not been read.
func (c *Files) judgeLast(v *v1.Volume, listings map[string]host.BackupListing) (is meta.Condition, known bool) {
	is = meta.Condition{Type: v1.ConditionBackedUp, Status: meta.True, Reason: "BackedUp"}
	is.Message = "the last backup is complete"
	dir, local := c.localDir(v)
	if !local {
		return is, true // the other node reports what it has
	}
	l, known := listings[dir]
	switch {
	case !known:
	case !slices.ContainsFunc(l.Newest, func(f v1.BackupFile) bool { return f.Covers(v) }):
		is.Status, is.Reason = meta.False, v1.ReasonBackupUnavailable
		is.Message = cmp.Or(l.Problem, "the last backup is not in "+cmp.Or(dir, "its directory")+" on node "+c.Node)
	case l.SameDisk:
		is.Reason = v1.ReasonSameDisk
		is.Message = "the last backup is complete, but on the same disk as the data"
	}
	return is, known
}

// reportFiles writes into the Node which backups it has. They are needed most when the node of their volume is gone.
func (c *Files) reportFiles(tx *control.Tx, listings map[string]host.BackupListing) {
	own, ok := control.Get[v1.Node](tx, c.Node)
	if !ok {
		return
	}
	var files []v1.BackupFile
	for _, l := range listings {
		files = append(files, l.Newest...)
	}
	slices.SortFunc(files, func(a, b v1.BackupFile) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.Path, b.Path)) })
	files = files[:min(len(files), v1.MaxBackupFiles)]
	control.Modify(tx, own, func(n *v1.Node) { n.Status.BackupFiles = files })
}

// sameNode is false when a recovery has brought back an old report.
func (c *Files) sameNode(a, b *v1.Node) bool {
	return b.Metadata.Name != c.Node || slices.Equal(a.Status.BackupFiles, b.Status.BackupFiles)
}
