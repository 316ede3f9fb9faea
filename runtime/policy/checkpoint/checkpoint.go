// Package checkpoint has the rules for the snapshots that a node takes before a new image first starts on a volume, and
// restores when the update is taken back. It does no I/O of its own, so the simulation runs it, too.
//
// The disk is the only state. Each function can be repeated, and goes on from what a power cut has left.
//
// The package is not for users, and may change in any release.
package checkpoint

import (
	"context"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/provenance"
)

// State says what a checkpoint is good for.
type State string

// The values of State.
const (
	// Open means that only the update has written since, and has not served. An earlier version gets the snapshot.
	Open State = "Open"
	// Served means that the volume may have acknowledged writes that the snapshot lacks. Only a user restores it.
	Served State = "Served"
	// Restored means that the volume has got the data back. The snapshot has what the update had made of it.
	Restored State = "Restored"
)

// Checkpoint is stored with the snapshot of each of its volumes.
type Checkpoint struct {
	// Name is the same for all Volumes, and Number grows from one checkpoint to the next.
	Name    string   `json:"name"`
	Number  int      `json:"number"`
	Volumes []string `json:"volumes"`
	// Service is being updated, and Task is the UID of the task for which the checkpoint was made.
	Service string `json:"service"`
	Task    int64  `json:"task"`
	// Last is the version whose data the snapshot has, and Earlier are the versions to which a rollback may lead.
	Last    provenance.Version   `json:"last"`
	Earlier []provenance.Version `json:"earlier,omitempty"`
	// Tried are the versions of the service that were let onto the data since, and Migrations those of its migrations.
	Tried      []provenance.Version `json:"tried,omitempty"`
	Migrations []provenance.Version `json:"migrations,omitempty"`
	// Jobs are the names of the migrations that are jobs.
	Jobs []string `json:"jobs,omitempty"`
	// Unfinished is the UID of the last task of a migration, until it has completed.
	Unfinished int64 `json:"unfinished,omitempty"`
	State      State `json:"state"`
	// IsSettled is set once a version has proved itself. The snapshot is then merely kept.
	IsSettled bool `json:"settled,omitempty"`

	// Snapshot is the present name of the snapshot, which a restore changes.
	Snapshot string `json:"-"`
}

// Disk has the checkpoints of a node's volumes, by the IDs of their data. What a method has changed survives a power
// cut once it has returned.
type Disk interface {
	// Checkpoints returns those of a volume by their numbers. One is not Open if its volume has got other data since.
	Checkpoints(id string) []Checkpoint
	// DraftCheckpoint copies the volumes while tasks write them, so that MakeCheckpoint has little left to do.
	DraftCheckpoint(ctx context.Context, ids []string) error
	// DropDraft removes that copy, if there is one.
	DropDraft(id string)
	// MakeCheckpoint takes the snapshots of c.Volumes at one instant, and returns the name that it has given to c.
	MakeCheckpoint(ctx context.Context, c Checkpoint) (string, error)
	// UpdateCheckpoint stores a change. If it cannot, the snapshot ceases to be a checkpoint.
	UpdateCheckpoint(id string, c Checkpoint)
	// RestoreCheckpoint exchanges the data of some volumes with their snapshots. If one cannot have it, none gets it. With
	// each exchange the checkpoint becomes Restored, and LastRestore changes.
	RestoreCheckpoint(ctx context.Context, members map[string]Checkpoint) error
	// RemoveCheckpoint removes the snapshot.
	RemoveCheckpoint(ctx context.Context, id string, c Checkpoint) error
	// LastRestore returns the restore of a snapshot that has brought the present data, or the zero value.
	LastRestore(id string) v1.VolumeRestore
}

// Role is the part that a task plays in an update.
type Role int

// The values of Role.
const (
	Bystander Role = iota // a job that is no migration
	Server                // the task of a service
	MigrationJob
	MigrationService // a one-shot service
)

// Writer is a task that writes a volume.
type Writer struct {
	Task    int64 // its UID
	Role    Role
	Version provenance.Version
	// Service is its own, or the one that waits for a migration. Succeeds is a service that is gone, and whose
	// checkpoint it takes over, as after a rename.
	Service, Succeeds string
	// Job is the name of a MigrationJob.
	Job string
}

func (c *Checkpoint) isOf(w Writer) bool {
	return w.Role != Bystander && (c.Service == w.Service || c.Service == w.Succeeds)
}

// hasAdmitted reports whether a writer belongs to what has run since the checkpoint.
func (c *Checkpoint) hasAdmitted(w Writer) bool {
	switch w.Role {
	case Server:
		return slices.ContainsFunc(c.versionsSince(), w.Version.Same)
	case MigrationJob, MigrationService:
		// Once a service has run, another attempt needs another checkpoint.
		isNextAttempt := len(c.Tried) == 0 && slices.ContainsFunc(c.Migrations, w.Version.Same)
		return c.State != Restored && (c.Unfinished == w.Task || isNextAttempt)
	default:
		return false
	}
}

// versionsSince returns the versions whose data the volume has now, if that is known.
func (c *Checkpoint) versionsSince() []provenance.Version {
	if c.State == Restored {
		return []provenance.Version{c.Last}
	}
	return c.Tried
}

// isHalfDone reports whether something has run that may have left its work unfinished.
func (c *Checkpoint) isHalfDone() bool { return len(c.Tried) > 0 || c.Unfinished != 0 }

// Current returns the checkpoint of the update that has last started on a volume, unless that is settled.
func Current(d Disk, id string) (c Checkpoint, ok bool) {
	all := d.Checkpoints(id)
	if len(all) == 0 || all[len(all)-1].IsSettled {
		return c, false
	}
	return all[len(all)-1], true
}

// Unsettled returns the newest checkpoint of a volume that waits for a proof. Another service may have a later one.
func Unsettled(d Disk, id string) (_ Checkpoint, ok bool) {
	for _, c := range slices.Backward(d.Checkpoints(id)) {
		if !c.IsSettled {
			return c, true
		}
	}
	return Checkpoint{}, false
}
