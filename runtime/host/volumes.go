package host

import (
	"context"
	"errors"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose/upload"
)

// Volumes manages the volumes of this node. Their data is created when the first task that mounts them starts.
type Volumes interface {
	// ReconcileVolumes returns the states of volumes, in their order, and removes the data of those that end. It returns at once.
	ReconcileVolumes(ctx context.Context, all []Volume) []VolumeState
	// KeptData returns the data that no volume uses, oldest first. That includes what belongs to none of the last ReconcileVolumes.
	KeptData() ([]v1.KeptData, error)
}

// VolumeData answers users about the data on a node, by its ID.
type VolumeData interface {
	// HasData reports whether the data of a volume is on the node, and complete.
	HasData(ctx context.Context, id string) (DataState, error)
	// RemoveKept removes kept data and its snapshots for good.
	RemoveKept(ctx context.Context, id string) error
	// CompareUpload finds the files that both tasks and a new version of the volume's seed have changed.
	CompareUpload(ctx context.Context, id string, q upload.Question) (upload.Answer, error)
}

// DirectReader reads the data of a volume without a snapshot.
type DirectReader interface {
	// ReadDirect calls read with the directory of data that no task writes, and returns ErrNotPossible otherwise. The context ends when a task
	// starts. What was read counts only if unchanged returns nil afterwards.
	ReadDirect(ctx context.Context, id string, read func(ctx context.Context, dir string, unchanged func() error) error) error
}

// Volume is data on this machine that outlives the tasks that use it.
type Volume struct {
	Name string
	UID  int64
	// Made means that data has existed. It is then never created again.
	Made bool
	// Adopt is the retained data of an earlier volume that this one takes over.
	Adopt string
	// Ends is what happens to the data of a volume that is being deleted, KeepData or RemoveData. No task uses it any more.
	// The process of one that was deleted as it started may still be stopping; what it writes follows the data.
	Ends ReclaimPolicy
	// Turn numbers the decisions about moves of the volume, and Move is this node's step in it. Nothing that was asked in an earlier turn counts.
	Turn int64
	Move MoveStep
	// From is the node that has the data, for MoveFetch and MoveFinish.
	From string
	// Step is work on the data that is due. No task uses the volume meanwhile.
	Step v1.VolumeStep
	// Size limits the data, 0 for no limit.
	Size int64
	// Standby is the standby of the volume, if it has or had one.
	Standby Standby
	// Damage is what the node with the data has reported as VolumeState.Damage, and DamagedSince when.
	Damage       string
	DamagedSince time.Time
	// Pooled asks for storage that knows what has changed, for data that is new on this node.
	Pooled bool
	// Storage and Used are as the node with the data has reported them.
	Storage v1.VolumeStorage
	Used    int64
	// Conversion asks this node to move the data into its automatic pool.
	Conversion v1.VolumeConversion
	// Records, if not empty, are to be stored with the data, and reported once that is kept.
	Records string
	// Owner and Mode are for the top directory of a volume that is new or empty.
	Owner, Mode string
}

// ID is the name of the data on its node.
func (v Volume) ID() string { return v1.DataID(v.Name, v.UID) }

// MoveStep is the step of a node in the move of a volume. It is empty on the node that has the data, while that is in use.
type MoveStep string

// Steps of a move.
const (
	// MoveFreeze prevents writes to the data once no task here has it mounted, also after a restart, until a later turn.
	MoveFreeze MoveStep = "KeepStill"
	// MoveFetch copies the data in passes while tasks write to it. MoveFinish completes the copy on disk, ready to replace the data.
	MoveFetch  MoveStep = "Fetch"
	MoveFinish MoveStep = "FetchRest"
	// MoveClear removes a copy that is no longer needed.
	MoveClear MoveStep = "Clear"
)

// ReclaimPolicy is what happens to the data of a deleted volume.
type ReclaimPolicy string

// The policies.
const (
	KeepData   ReclaimPolicy = "Keep"
	RemoveData ReclaimPolicy = "Remove"
)

// VolumeState is the observed state of a volume.
type VolumeState struct {
	// Path is where the data is, or will be. Kept is where it is retained after the end of the volume, "" if there was none.
	Path, Kept string
	// Made means that the data exists. Problem is why it does not although it should, or why it cannot end.
	Made    bool
	Problem string
	// Ended means that nothing is left to do for a volume that ends.
	Ended bool
	// Used is the disk usage of the data when it was last measured; Measured is false before the first time. Free is the space that the file system
	// has left for users other than root.
	Used, Free int64
	Measured   bool
	// Enforced means that the file system enforces Size.
	Enforced bool
	// Storage is what the data is on, if it exists.
	Storage v1.VolumeStorage
	// Damage is the first sign that the disk has damaged the data, until that data is replaced or accepted.
	Damage string
	// Conversion has the fields Copied and Error.
	Conversion v1.VolumeConversion
	// Still is the turn for which nobody writes the data, 0 if tasks may.
	Still int64
	// Step is the result of the step that was asked for. Until there is one, the other fields mean nothing.
	Step v1.VolumeStepResult
	// Near means that a copy is almost complete, Done that it is complete or removed, as asked for in this turn.
	Near, Done bool
	// Copied is the number of bytes of the present pass over the data, where the first is Pass 1.
	Copied int64
	Pass   int
	// Standby is nil if there is nothing to report about one.
	Standby *StandbyState
}

// Share is a directory on a server that tasks mount.
type Share struct {
	// ID is its name on this node, like media-17-3f2a. Another source or other options have another ID.
	ID string
	// Driver is NFS or CIFS; Source is server:/path or //server/share, Options are those of mount -o.
	Driver          v1.VolumeDriver
	Source, Options string
	// User, Password and Domain are for CIFS.
	User, Password, Domain string
	// Exclusive means that a single task of this machine writes there, and that the kernel must not share its cache with other mounts.
	Exclusive bool
	// ReadOnly means that the task that asks for it only reads. Others may write to the same mount.
	ReadOnly bool
}

// Errors of snapshots.
var (
	ErrExists      = errors.New("a snapshot with this name already exists")
	ErrInvalidName = errors.New("invalid name")
	ErrNoSpace     = errors.New("not enough space")
	ErrNotPossible = errors.New("not possible")
)

// Snapshot is the data of a volume at one moment.
type Snapshot struct {
	Name string    `json:"name"`
	Made time.Time `json:"made"`
	Size int64     `json:"size"` // of its files
	// Scheduled means that it was created by spec.snapshots, which also removes it.
	Scheduled bool `json:"scheduled,omitempty"`
	// Still is how long the tasks that write were frozen for it.
	Still time.Duration `json:"still,omitempty"`
	// Set is the same for the snapshots of several volumes that are of one moment. With has the IDs of the other volumes
	// for which one call has made them.
	Set  string   `json:"set,omitempty"`
	With []string `json:"with,omitempty"`
}

// Snapshots manages the snapshots of a node's volumes. Machines identify volumes by their ID, users by their name.
type Snapshots interface {
	// Snapshot creates a snapshot. Without a name it is named by the time. Progress, unless nil, gets the number of bytes copied.
	Snapshot(ctx context.Context, volume, name string, progress func(done int64)) (Snapshot, error)
	// ListSnapshots returns the snapshots, oldest first.
	ListSnapshots(ctx context.Context, volume string) ([]Snapshot, error)
	// RestoreSnapshot replaces the data by that of a snapshot, which stays, and keeps the present data as another snapshot. It stops the tasks.
	RestoreSnapshot(ctx context.Context, volume, name string, progress func(done int64)) (aside Snapshot, err error)
	RemoveSnapshot(ctx context.Context, volume, name string) error
}

// SnapshotSets is Snapshots for volumes that belong together. A name is that of a snapshot of the first volume, and the
// results are in the order of the volumes.
type SnapshotSets interface {
	// SnapshotTogether creates a snapshot of each volume in one pause.
	SnapshotTogether(ctx context.Context, volumes []string, name string, progress func(done int64)) ([]Snapshot, error)
	// RestoreTogether restores all or none. It returns ErrNotPossible unless each has a snapshot of that moment.
	RestoreTogether(ctx context.Context, volumes []string, name string, progress func(done int64)) (asides []Snapshot, err error)
	// RemoveTogether removes those snapshots of the set that exist.
	RemoveTogether(ctx context.Context, volumes []string, name string) error
}

type aloneKey struct{}

// WithAlone returns a context in which the API works on the snapshots of one volume without those that belong with it.
func WithAlone(ctx context.Context, isAlone bool) context.Context {
	return context.WithValue(ctx, aloneKey{}, isAlone)
}

// IsAlone reports what WithAlone has set.
func IsAlone(ctx context.Context) bool {
	isAlone, _ := ctx.Value(aloneKey{}).(bool)
	return isAlone
}

// SnapshotScheduler creates scheduled snapshots, and removes the oldest ones.
type SnapshotScheduler interface {
	// ReconcileSnapshots creates those that are due, and then returns the states in the order of the jobs.
	ReconcileSnapshots(ctx context.Context, jobs []SnapshotJob) []SnapshotJobState
}

// SnapshotJob is a volume with scheduled snapshots.
type SnapshotJob struct {
	Data  string // ID of the volume
	Every time.Duration
	Keep  int
	Due   bool
	// With are the IDs of the volumes that belong with it. Alike are those of them that have the same schedule, and no job.
	With, Alike []string
}

// SnapshotJobState is the state of a job.
type SnapshotJobState struct {
	Last    time.Time // of the newest scheduled snapshot; zero if there is none
	Made    bool      // by this call
	Problem string    // why no snapshot was made, or the oldest ones were not removed
}

// DataState says whether a node has the data of a volume.
type DataState struct {
	Exists bool
	// StartedEmpty is when a task created the data. It is zero if the data came by a move, a restore or an import.
	StartedEmpty time.Time
	// Root is the top directory of the data. It is nil if there is none, or no task has used it since a reset.
	Root *Ownership
	// Others are the IDs of other data on the node that volumes of the same name have left.
	Others []string
}

// Ownership is the owner and the permissions of a directory.
type Ownership struct{ UID, GID, Mode uint32 }
