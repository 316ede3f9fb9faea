package host

import (
	"context"
	"io"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// VolumeBackups creates backups of the volumes of this node, stores files with backups, and restores data from them. The format is defined by
// runtime/volumebackup.
type VolumeBackups interface {
	// SaveVolume creates a backup of a snapshot, and calls emit with its parts or with the progress.
	SaveVolume(ctx context.Context, s SaveVolumeRequest, emit func(BackupChunk) error) error
	// PutBackup stores a backup. It calls from once, with the first block that it needs: blocks of an interrupted attempt are kept. It returns the
	// path of the backup, or of the data that was restored from it.
	PutBackup(ctx context.Context, p PutBackupRequest, from func(next uint32) (io.ReadCloser, error)) (string, error)
	// ReadBackup reads a file on this node from an offset, if it is a backup and reading is allowed.
	ReadBackup(ctx context.Context, file string, offset int64, to io.Writer) error
}

// SaveVolumeRequest says what to back up, and where to.
type SaveVolumeRequest struct {
	Data      string // of the volume, like db-17
	Snapshot  string // empty: a new one
	Head, Key []byte // of the backup, see runtime/encryption
	First     uint32 // block to start with
	// Directory of the node, or another Node: then the caller gets no data.
	Directory, Node string
	// Done means that the caller has received everything. Nothing is saved, and the snapshot is removed if it was created for the backup.
	Done bool
}

// BackupChunk is a part of a backup, or the number of bytes written and, at the end, the path of the file. The first one names the snapshot.
type BackupChunk struct {
	Snapshot string
	Data     []byte
	Written  int64
	File     string
}

// PutBackupRequest says what to do with a backup. It is stored as a File. With its Key, data is restored from it: as a snapshot of the volume if File
// names one, otherwise for a new volume to adopt.
type PutBackupRequest struct {
	Data            string // of the volume
	Head, Key       []byte
	Directory, File string
	Keep            int // for a scheduled backup: how many of them to keep, the newest
	// Ancestors are the sources that restored data descends from, as in the header of a backup.
	Ancestors []string
	// Set is the same for the scheduled backups of several volumes that are of one moment, and With has the IDs of the others.
	Set  string
	With []string
}

// BackupScheduler creates scheduled backups.
type BackupScheduler interface {
	// ReconcileBackups creates those that are due, and then returns the results in the order of the jobs.
	ReconcileBackups(ctx context.Context, jobs []BackupJob) []BackupState
}

// BackupJob is a volume with scheduled backups.
type BackupJob struct {
	v1.VolumeBackup
	Data       string // of the volume, like db-17
	Passphrase Source // as delivered; empty if it was not yet
	Due        bool
	Last       time.Time // of the last one that was reported
	// With are the IDs of the volumes that belong with it. Alike are those of them that have the same schedule.
	With, Alike []string
}

// BackupState is the result of an attempt: the File with the data as it was at Time, or a Problem. If all are empty, nothing is known.
type BackupState struct {
	Time          time.Time
	File, Problem string
	// Unavailable means that the attempt has failed before it paused a task or wrote anything.
	Unavailable bool
	// Others are the files of the volumes that belong with it, by their IDs.
	Others map[string]string
}

// BackupLister is a BackupScheduler that knows which backups are there now.
type BackupLister interface {
	// ListBackups returns at once what was last seen in directories, and keeps looking at them until the next call.
	// "" is the node's own directory. Those that have not been read yet are left out.
	ListBackups(dirs []string) map[string]BackupListing
}

// BackupListing is the state of a directory with backups.
type BackupListing struct {
	Newest   []v1.BackupFile // of each volume of this cluster
	SameDisk bool            // as the node's volumes
	Problem  string          // why it cannot be read
}

// FirstBackupDelay returns 0 if a volume is ready for its first backup, and otherwise when to ask again.
// The tasks are those of its node, and every is the interval of its backups.
//
// A new database fills its directory after it has started, and may pass its readiness check meanwhile. So a writer has
// to be ready, and to have run for a while. One that never gets that far must not prevent backups for good.
func FirstBackupDelay(v *v1.Volume, tasks []*v1.Task, every time.Duration, now time.Time) (delay time.Duration) {
	const patience = time.Hour
	settle := min(every, time.Minute)
	for _, t := range tasks {
		if t.Status.Phase.Terminal() || !t.Spec.Volumes()[v.Metadata.Name] {
			continue
		}
		left := settle
		if t.Status.Ready {
			left -= now.Sub(t.Status.StartedAt).Abs() // the clock may have been set back
		}
		if left <= 0 || now.Sub(t.Metadata.Created).Abs() > patience {
			return 0
		}
		delay = max(delay, left)
	}
	return delay
}
