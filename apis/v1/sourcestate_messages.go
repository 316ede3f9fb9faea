package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// The reasons Refused and Unconfirmed each stand for two cases. What tells them apart is where a message was copied
// from. Only SyncFailed depends on the wording, which nodes and clients therefore have to agree on.

// SyncFailed returns the condition that a GitSource has while a request of warrenctl gitops sync was tried, but not carried out.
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
