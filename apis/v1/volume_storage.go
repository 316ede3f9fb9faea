package v1

// VolumeStorage says whether a node can tell which blocks of a volume have changed without reading them.
type VolumeStorage string

// The values of VolumeStorage.
const (
	StoragePlain   VolumeStorage = "Plain"   // it cannot
	StorageReflink VolumeStorage = "Reflink" // all volumes of the node are on XFS or Btrfs, as with --volume-pool
	StoragePool    VolumeStorage = "Pool"    // this volume is in the node's automatic pool
	StorageOwnDisk VolumeStorage = "OwnDisk" // it cannot, since the volume is a mounted disk with no place for clones
)

// ConditionStorage has the VolumeStorage as its reason.
const ConditionStorage = "Storage"

// Storage returns what the data is on, or "" if its node has not said.
func (s *VolumeStatus) Storage() VolumeStorage {
	return VolumeStorage(s.Conditions.Find(ConditionStorage).Reason)
}

// VolumeConversion is the state of a VolumeOperation of type Convert. The node first copies the data while the tasks
// run, and then the rest during a step of the action Hold.
type VolumeConversion struct {
	// Operation is the UID of the operation.
	Operation int64 `json:"operation,omitempty"`
	// Step is the turn of the step, once that has begun.
	Step int64 `json:"step,omitempty"`
	// Copied is the operation for which the node has ended the first copy.
	Copied int64 `json:"copied,omitempty"`
	// Error is why that copy has failed.
	Error string `json:"error,omitempty"`
}
