package relay

import "warren.io/warren/apis/meta"

// IsOlderThan reports whether the box runs an earlier release than that of a version. A box is no Node yet, so it has
// no features to ask for.
func (b Box) IsOlderThan(version string) bool {
	return !meta.Supports(meta.ReleaseOf(b.Release), "Since "+meta.ReleaseOf(version)+".")
}

// ChecksPlans reports whether the box can make a dry run, and stops before it gives up data that may still exist.
func (b Box) ChecksPlans() bool { return !b.IsOlderThan("0.2.6") }
