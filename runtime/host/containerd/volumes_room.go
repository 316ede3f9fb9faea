package containerd

import "warren.io/warren/runtime/host/volumes"

// RoomFor checks or makes room for the restore of a volume, see volumes.Snapshots.RoomFor.
func (v *taskVolumes) RoomFor(id string, need int64, discard bool) (volumes.Room, error) {
	return v.snapshots.RoomFor(id, need, discard)
}
