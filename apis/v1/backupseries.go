package v1

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// BackupSeries is the backups of one volume, of the cluster's state or of its images on one BackupTarget. The leader
// creates it, and one node makes the backups. Deleting it deletes no backup.
type BackupSeries = meta.Resource[BackupSeriesSpec, BackupSeriesStatus]

// BackupSeriesSpec is all that the node needs, even while it is disconnected.
type BackupSeriesSpec struct {
	// Target is the name of the BackupTarget.
	Target string `json:"target"`
	// Content is State, Images or Volume.
	Content BackupContent `json:"content"`
	// Volume is the name of the volume.
	Volume string `json:"volume,omitempty"`
	// VolumeUID tells the volume from others that had its name.
	VolumeUID int64 `json:"volumeUID,omitempty"`
	// Node makes the backups. If it does not have the volume, it only checks that they are still there.
	Node string `json:"node,omitempty"`
	// URL is where the backups go.
	URL string `json:"url"`
	// StoredOn is the node that stores them, unless a server does.
	StoredOn string `json:"storedOn,omitempty"`
	// Epoch is that of the Cluster.
	Epoch int64 `json:"epoch,omitempty"`
	// Site is that of the target.
	Site string `json:"site,omitempty"`
	// Every is the interval of the target.
	Every meta.Duration `json:"every,omitempty"`
	// Keep is the retention of the target. It is empty if the target is append-only.
	Keep BackupRetention `json:"keep,omitzero"`
	// Bandwidth is the limit of the target.
	Bandwidth meta.Bytes `json:"bandwidth,omitempty"`
	// Request asks for a backup whenever it gets a new value.
	Request string `json:"request,omitempty"`
	// Digest changes with those changes of the state or the images that are not to wait for the interval.
	Digest string `json:"digest,omitempty"`
	// Hold is what the next backup has to wait for.
	Hold string `json:"hold,omitempty"`
	// Sealed are the credentials and the key of this series, encrypted for the node.
	Sealed string `json:"sealed,omitempty"`
	// SealedFrom identifies the versions of the Secrets and the node's key in sealed.
	SealedFrom string `json:"sealedFrom,omitempty"`
}

// BackupContent is what a series holds.
type BackupContent string

// The values of BackupContent.
const (
	BackupOfState  BackupContent = "State"
	BackupOfImages BackupContent = "Images"
	BackupOfVolume BackupContent = "Volume"
)

// BackupSeriesStatus is written by the node, and only when something has changed.
type BackupSeriesStatus struct {
	// Found is what the node saw on the target when it last looked. It is empty if it could not.
	Found BackupInventory `json:"found,omitzero"`
	// SealedFrom is that of the spec with which the node has looked.
	SealedFrom string `json:"sealedFrom,omitempty"`
	// Request is the last one that was carried out, with or without success.
	Request string `json:"request,omitempty"`
	// Digest is the last one that was backed up.
	Digest string `json:"digest,omitempty"`
	// Conditions: BackedUp is False if the last attempt has failed, or the present one is overdue. BackupsLost is True
	// once backups have vanished from the target.
	Conditions meta.Conditions `json:"conditions,omitempty"`
	// State is the leader's assessment in one word: Restorable, or why not.
	State string `json:"state,omitempty"`
}

// BackupInventory describes the complete backups of a series.
type BackupInventory struct {
	// Backups is their number.
	Backups int `json:"backups,omitempty"`
	// ID is that of the newest.
	ID string `json:"id,omitempty"`
	// Time is that of the data in the newest. It stays while the data does not change.
	Time time.Time `json:"time,omitzero"`
	// Oldest is the time of the oldest.
	Oldest time.Time `json:"oldest,omitzero"`
	// Stored is the space that they take on the target.
	Stored meta.Bytes `json:"stored,omitempty"`
	// SameDisk is set if they are on the disk that has the data.
	SameDisk bool `json:"sameDisk,omitempty"`
	// Foreign counts other backups, which are never pruned: those from before a recovery, with another passphrase, or of
	// an earlier volume of the same name.
	Foreign int `json:"foreign,omitempty"`
	// ForeignTime is the time of the newest foreign backup of this very volume that can be restored.
	ForeignTime time.Time `json:"foreignTime,omitzero"`
}

// BackupSeriesKind describes the kind BackupSeries.
var BackupSeriesKind = meta.Define[BackupSeriesSpec, BackupSeriesStatus](meta.Kind{
	Plural: "backupseries", Columns: backupSeriesColumns, Index: backupSeriesIndex,
})

// Kind implements meta.Spec.
func (*BackupSeriesSpec) Kind() string { return "BackupSeries" }

// Default implements meta.Spec.
func (*BackupSeriesSpec) Default() {}

// Validate implements meta.Spec.
func (*BackupSeriesSpec) Validate(*meta.Problems, string) {}

// Redact implements meta.Redacter.
func (s *BackupSeriesSpec) Redact() { s.Sealed = "" }

// Subject returns state, images or volume/NAME.
func (s *BackupSeriesSpec) Subject() string {
	if s.Content == BackupOfVolume {
		return "volume/" + s.Volume
	}
	return strings.ToLower(string(s.Content))
}

// Source returns what sealed is bound to.
func (s *BackupSeriesSpec) Source() Source {
	return Source{Kind: s.Kind(), Name: s.Subject() + " " + s.URL}
}

// backupSeriesIndex finds a series by its node, and with BySource by its target and its volume.
func backupSeriesIndex(o meta.Object) []meta.IndexEntry {
	s := &o.(*BackupSeries).Spec
	return []meta.IndexEntry{
		{Index: ByNode, Value: s.Node},
		{Index: BySource, Value: meta.Key{Kind: "BackupTarget", Name: s.Target}.String()},
		{Index: BySource, Value: meta.Key{Kind: "Volume", Name: s.Volume}.String()},
	}
}

var backupSeriesColumns = []meta.Column{
	column("OF", func(s *BackupSeries, _ time.Time) string { return s.Spec.Subject() }),
	column("STATUS", func(s *BackupSeries, _ time.Time) string { return cmp.Or(s.Status.State, "New") }),
	column("BACKUPS", func(s *BackupSeries, _ time.Time) string { return strconv.Itoa(s.Status.Found.Backups) }),
	column("NEWEST", func(s *BackupSeries, now time.Time) string { return Age(s.Status.Found.Time, now) }),
	column("OLDEST", func(s *BackupSeries, now time.Time) string { return Age(s.Status.Found.Oldest, now) }),
	column("STORED", func(s *BackupSeries, _ time.Time) string { return Size(s.Status.Found.Stored) }),
	wideColumn("NODE", func(s *BackupSeries, _ time.Time) string { return cmp.Or(s.Spec.Node, "-") }),
}
