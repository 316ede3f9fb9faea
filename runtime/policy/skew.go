package policy

import (
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// This file decides which releases work together, and has the one refusal for those that do not.
// See hack/design/upgrades.md#peers-that-are-too-old.
//
// The package is not for users, and may change in any release.

// ErrTooOld is in each refusal. Use errors.Is.
var ErrTooOld = errors.New("too old")

// IsTooOld reports whether a version is from before the last release. So is "".
func IsTooOld(version string) bool { return meta.IsOlder(version, meta.LastRelease) }

// RefusalOfRelease says that a peer runs a version which is too old for a release. That release needs at least oldest.
func RefusalOfRelease(peer, version, release, oldest string) error {
	return fmt.Errorf("%s runs %s, which is %w for %s; upgrade it release by release to %s, with the warrenctl of "+
		"its release, or stop all nodes that are so old and start %[4]s on each", peer, version, ErrTooOld, release, oldest)
}

// RefuseOld is Refusal for this release, and a peer that does not name its version.
func RefuseOld(peer string) error {
	return RefusalOfRelease(peer, "a release before "+meta.LastRelease, meta.Release, meta.LastRelease)
}

// CheckRelease refuses a node by its last report. It may have been upgraded since, which only the node itself can tell.
func CheckRelease(n *v1.Node) error {
	if n.Status.Version == "" || !IsTooOld(n.Status.Version) {
		return nil
	}
	return RefusalOfRelease("node "+n.Metadata.Name, n.Status.Version, meta.Release, meta.LastRelease)
}

// MayBeTooOld reports whether a node was too old at its last report, or could still go back to a release that is.
func MayBeTooOld(n *v1.Node) bool { return n.Status.Version != "" && IsTooOld(v1.EffectiveRelease(n)) }
