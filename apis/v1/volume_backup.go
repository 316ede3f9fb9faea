package v1

import (
	"path"
	"time"

	"warren.io/warren/apis/meta"
)

// VolumeBackup schedules backups of a volume. Its node makes them, even when it is disconnected.
type VolumeBackup struct {
	// Every is the interval, like 24h.
	Every meta.Duration `json:"every,omitempty" project:"confined"`
	// Keep is the number of backups to keep. The oldest is removed when a new one is complete. Default 7.
	Keep int `json:"keep,omitempty" project:"confined"`
	// Directory is the directory for the backups on the volume's node. The node must allow it with warren run --allow-host-path.
	Directory string `json:"directory,omitempty"`
	// Node is a node that stores the backups, instead of a directory.
	Node string `json:"node,omitempty" project:"confined"`
	// Passphrase refers to the passphrase that encrypts the backups.
	Passphrase BackupPassphrase `json:"passphrase,omitzero" project:"confined"`
}

// BackupPassphrase refers to a passphrase in a Secret.
type BackupPassphrase struct {
	// Secret is the name of a Secret that holds the passphrase.
	Secret string `json:"secret,omitempty"`
	// Key is the key under which the passphrase is stored.
	Key string `json:"key,omitempty" project:"confined"`
}

// VolumeBackupStatus is the state of the scheduled backups.
type VolumeBackupStatus struct {
	// Time of the data in the last backup.
	Time time.Time `json:"time,omitzero"`
	// File with the last backup, on the node that stores it.
	File string `json:"file,omitempty"`
	// Conditions: BackedUp is True if the last backup succeeded.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// ConditionBackedUp is True if the last scheduled backup of a volume succeeded.
const ConditionBackedUp = "BackedUp"

// Reasons of ConditionBackedUp.
const (
	// ReasonBackupUnavailable means that the last backup was complete, but its file or its disk is not there now.
	ReasonBackupUnavailable = "BackupUnavailable"
	// ReasonSameDisk means that the last backup is complete, but would be lost together with the data.
	ReasonSameDisk = "SameDisk"
)

// BackupFile is the newest backup of a volume in a directory of a node.
type BackupFile struct {
	// Data is the name and the UID of the volume, like db-17.
	Data string `json:"data"`
	// Path is that of the file.
	Path string `json:"path"`
	// Time is that of the data in it.
	Time time.Time `json:"time"`
}

// MaxBackupFiles is how many backups a node reports at most.
const MaxBackupFiles = 100

// Covers reports whether the file is the last scheduled backup of a volume, or at least as new.
func (f BackupFile) Covers(v *Volume) bool {
	last := v.Status.Backup
	return f.Data == DataID(v.Metadata.Name, v.Metadata.UID) && !f.Time.Before(last.Time)
}

// keepBackups is the default of keep.
const keepBackups = 7

// Source returns the Secret that the node needs for backups. ok is false if none are scheduled.
func (b VolumeBackup) Source() (Source, bool) {
	return Source{Kind: SecretKind.Name, Name: b.Passphrase.Secret}, b.Every > 0 && b.Passphrase.Secret != ""
}

func (b *VolumeBackup) setDefaults() {
	if *b != (VolumeBackup{}) && b.Keep == 0 {
		b.Keep = keepBackups
	}
}

func (b VolumeBackup) validate(p *meta.Problems, at string) {
	if b == (VolumeBackup{}) {
		return
	}
	if time.Duration(b.Every) < time.Second {
		p.Add(at+".every", "is required, and at least 1s; like 24h")
	}
	if b.Keep < 0 {
		p.Add(at+".keep", "%d: must be at least 1", b.Keep)
	}
	switch {
	case b.Directory == "" && b.Node == "":
		p.Add(at, "directory or node is required: where the backups go")
	case b.Directory != "" && b.Node != "":
		p.Add(at, "has both a directory and a node; write one of them")
	case b.Directory != "" && (!path.IsAbs(b.Directory) || path.Clean(b.Directory) != b.Directory):
		p.Add(at+".directory", "%q is not an absolute path without . and ..", b.Directory)
	case b.Node != "" && meta.CheckName(b.Node) != "":
		p.Add(at+".node", "%s", meta.CheckName(b.Node))
	}
	if why := meta.CheckName(b.Passphrase.Secret); why != "" || b.Passphrase.Key == "" {
		p.Add(at+".passphrase", "is required: {secret: NAME, key: KEY}, a key of a Secret")
	}
}

// VolumeSnapshots schedules snapshots of a volume. Its node takes them, even when it is disconnected.
type VolumeSnapshots struct {
	// Every is the interval, like 6h; at least 1m.
	Every meta.Duration `json:"every,omitempty" project:"confined"`
	// Keep is the number of snapshots to keep. Manual ones do not count. Default 8.
	Keep int `json:"keep,omitempty" project:"confined"`
}

// keepSnapshots is the default of keep.
const keepSnapshots = 8

func (s *VolumeSnapshots) setDefaults() {
	if s.Every != 0 && s.Keep == 0 {
		s.Keep = keepSnapshots
	}
}

func (s VolumeSnapshots) validate(p *meta.Problems, at string) {
	if s == (VolumeSnapshots{}) {
		return
	}
	if time.Duration(s.Every) < time.Minute {
		p.Add(at+".every", "is required, and at least 1m; like 6h")
	}
	if s.Keep < 1 || s.Keep > 1000 {
		p.Add(at+".keep", "%d: must be from 1 to 1000", s.Keep)
	}
}
