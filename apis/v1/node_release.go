package v1

import "warren.io/warren/apis/meta"

// EffectiveRelease returns the release that a node counts as: the one to which it can go back while its upgrade is not
// confirmed, or else the one that it runs.
func EffectiveRelease(n *Node) string {
	if AwaitsConfirmation(n) {
		return meta.ReleaseOf(n.Status.FallbackVersion)
	}
	return meta.ReleaseOf(n.Status.Version)
}

// AwaitsConfirmation reports whether a node counts as an earlier release than it runs until its upgrade is confirmed.
func AwaitsConfirmation(n *Node) bool {
	return n.Status.FallbackVersion != "" && meta.IsOlder(n.Status.FallbackVersion, n.Status.Version)
}

// ExplainUnsupported says why a node cannot be given something new. The text follows the name of the node.
func ExplainUnsupported(n *Node, what string) string {
	release := "release " + EffectiveRelease(n) + ", which does not know " + what
	if AwaitsConfirmation(n) {
		return "can still go back to " + release + "; confirm the upgrade first: warrenctl cluster upgrade --confirm"
	}
	return "runs " + release
}
