package policy

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// AnnotationRecoveredSet marks a Set from a backup until it has caught up with its source. The lost cluster may have
// applied later revisions, and run their jobs. The value is the time of the recovery, or "unknown".
const AnnotationRecoveredSet = "warren.io/recovered"

// MarkRecoveredSets returns the objects of a backup with their sets marked.
func MarkRecoveredSets(all []meta.Object, backup, now time.Time) []meta.Object {
	at := now.UTC().Format(time.RFC3339)
	if now.Before(backup) { // the clock of a spare machine
		at = "unknown"
	}
	all = slices.Clone(all)
	for i, o := range all {
		if set, ok := o.(*v1.Set); ok {
			set = meta.CloneOf(set)
			set.Metadata.Annotate(AnnotationRecoveredSet, at)
			all[i] = set
		}
	}
	return all
}
