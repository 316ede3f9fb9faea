package v1

import "time"

// VolumeCheckpoint is the snapshot that a node has taken of a volume before a new image first started on it.
type VolumeCheckpoint struct {
	// Service is being updated, and Task is the UID of the task that the snapshot was taken for.
	Service string `json:"service,omitempty"`
	Task    int64  `json:"task,omitempty"`
	// Node has the snapshot.
	Node string `json:"node,omitempty"`
	// Snapshot is its name.
	Snapshot string `json:"snapshot,omitempty"`
	// Error is why a version that has not proved itself has started without a snapshot.
	Error string `json:"error,omitempty"`
}

// VolumeRestore says that other data has taken the place of a volume's.
type VolumeRestore struct {
	// ID tells the restore from others.
	ID string `json:"id,omitempty"`
	// DataTime is the time of the backup or snapshot. It is absent after a reset, and if the age of the data is unknown.
	DataTime time.Time `json:"dataTime,omitzero"`
	// Rollback is set if a rollback has restored the snapshot from before an update.
	Rollback bool `json:"rollback,omitempty"`
	// Jobs are the migrations that the rollback has undone, separated by commas.
	Jobs string `json:"jobs,omitempty"`
}
