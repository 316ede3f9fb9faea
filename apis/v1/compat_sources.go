package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// The reasons Refused and Unconfirmed each stand for two cases, and released clients depend on both reasons. What tells
// the cases apart is where a message was copied from. Only SyncFailed depends on the wording.

// SyncFailed returns the condition that a GitSource has while a request of warrenctl gitops sync was tried, but not carried out. It is
// no field, because managers of release 0.2 know conditions, but cannot back up new fields.
func SyncFailed(request string) meta.Condition {
	return meta.Condition{Type: "Synced", Status: meta.False, Reason: "Failed", Message: "the request of " + request + " is tried again"}
}

// syncHasFailed reports whether the last failed sync was for this request.
func syncHasFailed(st *GitSourceStatus, request string) bool {
	failed := SyncFailed(request)
	return isCopyOf(st.Conditions.Find(failed.Type), failed)
}

// quotesFailure reports whether a condition is about a failed revision, and not about one that is still on trial.
func quotesFailure(c meta.Condition, failures []FailedRevision) bool {
	return slices.ContainsFunc(failures, func(f FailedRevision) bool { return strings.Contains(c.Message, f.Message) })
}

// quotes reports whether a condition passes on another one, perhaps with a hint after it.
func quotes(c, original meta.Condition) bool { return strings.HasPrefix(c.Message, original.Message) }

func isCopyOf(c, original meta.Condition) bool { return c.Message == original.Message }

// SetIsOutdated reports whether a leader of release 0.2, which knows no sets, has applied another revision of a repository.
func SetIsOutdated(set *Set, of *GitSource) bool {
	applied := of.Metadata.Annotations[AnnotationAppliedRevision]
	return applied != "" && applied != set.Status.Applied.Name && (set.Spec.Wanted.Number != 0 || set.Status.Applied.Number != 0)
}
