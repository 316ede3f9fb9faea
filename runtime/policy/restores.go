package policy

import (
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// A node restarts tasks by itself, also after it has restored a snapshot. These annotations keep a task whose service
// has migrations from starting on data that lacks them.
const (
	// annotationRestoresSeen has the restores of the task's volumes that the leader has examined.
	annotationRestoresSeen = "warren.io/restores-seen"
	// annotationUndoneJob is a migration that has to run again first.
	annotationUndoneJob = "warren.io/undone-job"
)

// MarkRestores tells the node of a task which restores are known, and which migration one of them has undone, if any.
func MarkRestores(t *meta.Metadata, seen []string, undoneJob string) {
	t.Annotate(annotationRestoresSeen, strings.Join(append([]string{"-"}, seen...), ","))
	t.Annotate(annotationUndoneJob, undoneJob)
}

// UnmarkRestores undoes MarkRestores, for a task whose service has no migrations.
func UnmarkRestores(t *meta.Metadata) {
	t.Annotate(annotationRestoresSeen, "")
	t.Annotate(annotationUndoneJob, "")
}

// SameRestoreMarks reports whether MarkRestores has told two versions of a task the same.
func SameRestoreMarks(a, b *meta.Metadata) bool {
	x, y := a.Annotations, b.Annotations
	return x[annotationRestoresSeen] == y[annotationRestoresSeen] && x[annotationUndoneJob] == y[annotationUndoneJob]
}

// HeedsRestores reports whether a task was given to MarkRestores.
func HeedsRestores(t *v1.Task) bool { return t.Metadata.Annotations[annotationRestoresSeen] != "" }

// UndoneJobOf returns the migration that has to run again before a task starts, or "".
func UndoneJobOf(t *v1.Task) string { return t.Metadata.Annotations[annotationUndoneJob] }

// FailoverAsRestore returns the last failover of a volume, which has given it older data as a restore does, or the
// zero value.
func FailoverAsRestore(v *v1.Volume) v1.VolumeRestore {
	f := v.Status.Standby.Failover
	if f.CopyTime.IsZero() {
		return v1.VolumeRestore{}
	}
	return v1.VolumeRestore{ID: "failover-" + strconv.FormatInt(f.Turn, 10), DataTime: f.CopyTime}
}

// IsUnexamined reports whether a restore may have undone a migration of a task, for all that its node knows.
func IsUnexamined(t *v1.Task, r v1.VolumeRestore) bool {
	seen := strings.Split(t.Metadata.Annotations[annotationRestoresSeen], ",")
	return r.ID != "" && !r.Rollback && !slices.Contains(seen, r.ID)
}
