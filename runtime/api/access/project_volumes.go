package access

import (
	"cmp"
	"path"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/policy/ties"
	"warren.io/warren/runtime/volumebackup"
)

func volumeKey(name string) meta.Key { return meta.Key{Kind: v1.VolumeKind.Name, Name: name} }

func useVolume[M interface{ GetVolume() string }](c *Confinement, r M) error {
	if meta.CheckName(r.GetVolume()) != "" || !c.scope.OwnsName(volumeKey(r.GetVolume())) {
		return c.notOwn("volume", r.GetVolume())
	}
	return nil
}

// volumesOf returns the names of the volumes that a call on snapshots concerns.
func (c *Confinement) volumesOf(r *rpc.SnapshotRequest) []string {
	get := func(name string) (*v1.Volume, bool) {
		v, exists := c.scope.Get(volumeKey(name)).(*v1.Volume)
		return v, exists
	}
	names := []string{r.GetVolume()}
	if v, exists := get(r.GetVolume()); exists && !r.GetAlone() {
		for _, other := range ties.Belonging(v, get) {
			names = append(names, other.Metadata.Name)
		}
	}
	return names
}

func (c *Confinement) useSnapshots(r *rpc.SnapshotRequest) (err error) {
	for _, name := range c.volumesOf(r) {
		err = cmp.Or(err, useVolume(c, &rpc.SnapshotRequest{Volume: name}))
	}
	return err
}

func (c *Confinement) restoreSnapshot(r *rpc.SnapshotRequest) error {
	err := c.useSnapshots(r)
	for _, name := range c.volumesOf(r) {
		err = cmp.Or(err, c.scope.CheckUsers(volumeKey(name)))
	}
	return err
}

func (c *Confinement) useData(r *rpc.DataRequest) error { return c.ownData(r.GetData()) }

func (c *Confinement) ownData(id string) error {
	if name, _ := v1.ParseDataID(id); name == "" || !c.scope.OwnsData(id) {
		return c.notOwn("data", id)
	}
	return nil
}

// changeData is for data that tasks may get to see.
func (c *Confinement) changeData(id string) error {
	return cmp.Or(c.ownData(id), c.scope.CheckUsers(projects.VolumeOfData(id)))
}

func (c *Confinement) compareUpload(r *rpc.CompareUploadRequest) error {
	return c.changeData(r.GetData())
}

func (c *Confinement) saveVolume(r *rpc.SaveVolumeRequest) error {
	return cmp.Or(c.ownData(r.GetData()), c.scope.CheckBackupDirectory(projects.VolumeOfData(r.GetData()), r.GetDirectory()))
}

func (c *Confinement) putBackup(r *rpc.PutBackupRequest) error {
	id := r.GetStart().GetData()
	return cmp.Or(c.changeData(id), c.scope.CheckBackupDirectory(projects.VolumeOfData(id), r.GetStart().GetDirectory()))
}

// readBackup goes by the name of the file, warren-CLUSTER-DATA-TIME, which only a backup of that data can get.
func (c *Confinement) readBackup(r *rpc.ReadBackupRequest) error {
	cluster, ok := c.scope.Get(meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}).(*v1.Cluster)
	if !ok {
		return c.notOwn("backup", r.GetFile())
	}
	id, name := cluster.Spec.ID, path.Base(r.GetFile())
	_, rest, _ := strings.Cut(name, id+"-")
	for end := range len(rest) {
		_, isBackup := volumebackup.ParseFileName(name, id, rest[:end])
		if (isBackup || name == volumebackup.PartialName(id, rest[:end])) && c.ownData(rest[:end]) == nil {
			return nil
		}
	}
	return c.notOwn("backup", r.GetFile())
}

func (c *Confinement) makeRoom(r *rpc.RestoreRoomRequest) error {
	return cmp.Or(c.changeData(r.GetData()), c.ownData(cmp.Or(r.GetStaged(), r.GetData())))
}

func (c *Confinement) stageRestore(r *rpc.StageRestoreRequest) error {
	if err := useVolume(c, r); err != nil || r.GetStaged() == "" {
		return err
	}
	return c.changeData(r.GetStaged())
}
