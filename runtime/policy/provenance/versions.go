package provenance

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Version is the software that a task runs.
type Version struct {
	Image string `json:"image"`
	// Content changes when the tag moves, and with the images of the other containers. It is empty if it is unknown.
	Content string `json:"content,omitempty"`
}

// VersionOf returns the version of a template whose image has a digest, which may be unknown.
func VersionOf(t *v1.TaskTemplate, digest string) Version {
	if digest == "" {
		return Version{Image: t.Image}
	}
	sum := sha256.Sum256([]byte(digest + " " + strings.Join(t.ContainerImages(), " ")))
	return Version{Image: t.Image, Content: hex.EncodeToString(sum[:6])}
}

// Same reports whether two versions are not known to differ.
func (v Version) Same(other Version) bool {
	isUnknown := v.Content == "" || other.Content == ""
	return v.Image == other.Image && (isUnknown || v.Content == other.Content)
}

// Version returns what the writer has run.
func (w Writer) Version() Version { return Version{Image: w.Image, Content: w.Content} }

// WithContent returns the writers with the content of the version in which a service has last written.
func (all Writers) WithContent(svc *v1.Service, v Version) Writers {
	all = slices.Clone(all)
	if i := slices.Index(all, all.LastOf(svc)); i >= 0 && all[i].Image == v.Image {
		all[i].Content = v.Content
	}
	return all
}

// provenBy on a Volume is the UID of a task whose version has proved itself since the volume's checkpoint.
const provenBy = "warren.io/proven-by"

// Prove records that the version of a task has passed its probation on a volume.
func Prove(v *v1.Volume, t *v1.Task) {
	v.Metadata.Annotate(provenBy, strconv.FormatInt(t.Metadata.UID, 10))
}

// IsProvenBy reports whether Prove was called for a task, and no later one has needed a checkpoint.
func IsProvenBy(v *v1.Volume, t *v1.Task) bool {
	return v.Metadata.Annotations[provenBy] == strconv.FormatInt(t.Metadata.UID, 10) && t.Metadata.UID >= v.Status.Checkpoint.Task
}

// SameProof reports whether IsProvenBy treats two versions of a volume alike.
func SameProof(a, b *v1.Volume) bool {
	return a.Metadata.Annotations[provenBy] == b.Metadata.Annotations[provenBy] && a.Status.Checkpoint.Task == b.Status.Checkpoint.Task
}

// dataTime on a VolumeOperation is when the data that it restores was last current.
const dataTime = "warren.io/data-time"

// SetDataTime records the time of the data that an operation restores, unless that is zero.
func SetDataTime(op *v1.VolumeOperation, at time.Time) {
	if !at.IsZero() {
		op.Metadata.Annotate(dataTime, at.UTC().Format(time.RFC3339Nano))
	}
}

// DataTimeOf returns what SetDataTime has recorded, or the zero time.
func DataTimeOf(op *v1.VolumeOperation) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, op.Metadata.Annotations[dataTime])
	return at
}
