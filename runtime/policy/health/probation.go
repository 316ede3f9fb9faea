package health

import (
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// DescribeProbation words a probation, which ends at the earliest at until. That may be zero.
func DescribeProbation(until time.Time) string {
	if until.IsZero() {
		return "on probation"
	}
	return "on probation until at least " + until.UTC().Format(time.RFC3339)
}

// ProbationOf reports whether the applied revision of a set has run and can still fail, and until when at least.
// The time is zero if it is not known, as between crashes. set may be nil.
func ProbationOf(set *v1.Set) (until time.Time, runs bool) {
	if set == nil || len(set.Status.Changed) == 0 {
		return time.Time{}, false
	}
	c := set.Status.Conditions.Find("RolledOut")
	return set.Status.ProbationEnd, c.Status == meta.True || c.Reason == "Crashing"
}
