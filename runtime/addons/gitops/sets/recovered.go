package sets

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// CatchesUp reports whether the newest revision of a source shows that a recovered set has missed nothing. A bundle,
// which alone has a date, need not be the newest.
func CatchesUp(set *v1.Set, v v1.SetVersion) bool {
	return set.Metadata.Annotations[policy.AnnotationRecoveredSet] != "" && v.Made.IsZero() && hasApplied(set, v)
}

func hasApplied(set *v1.Set, v v1.SetVersion) bool {
	return v.Content == set.Status.Applied.Content && !set.Status.Incomplete
}

// isFirstAfterRecovery reports whether a job applies the first revision that the backup of a set lacks.
func isFirstAfterRecovery(j sets.Job, set *v1.Set) bool {
	isNew := j.Record != nil && !j.Back
	return isNew && set.Metadata.Annotations[policy.AnnotationRecoveredSet] != "" && !hasApplied(set, j.Version)
}

// mayPredateRecovery reports whether the lost cluster could have had a revision.
func mayPredateRecovery(set *v1.Set, v v1.SetVersion) bool {
	at, err := time.Parse(time.RFC3339, set.Metadata.Annotations[policy.AnnotationRecoveredSet])
	return err != nil || !v.Made.After(at)
}

// withHeldJobs returns the operations with the Jobs that they create held.
func withHeldJobs(ops []store.Op) []store.Op {
	ops = slices.Clone(ops)
	for i, op := range ops {
		if job, ok := op.Object.(*v1.Job); ok && job.Metadata.UID == 0 {
			job = meta.CloneOf(job)
			job.Status.Held, ops[i].Object = true, job
		}
	}
	return ops
}
