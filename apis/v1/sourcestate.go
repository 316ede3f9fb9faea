package v1

import (
	"strconv"

	"warren.io/warren/apis/meta"
)

// SourceState is how far the newest revision of a GitSource, a Bundle or a Set has come. Their conditions alone do not tell: after a
// rollback Healthy is about the earlier revision, and after a change of the spec both are about the earlier one.
type SourceState struct {
	// Revision is the commit, the number of the bundle, or the name of the set's revision; "" if it is not known.
	Revision string
	// Applied and Healthy are about that revision. They have no Status while the leader has not looked at the latest change.
	Applied, Healthy meta.Condition
	// Failed is set if it does not just take time: the revision was refused or has failed, or cannot be fetched. Applied says why.
	Failed bool
}

// StateOfGitSource returns the state of the present commit of a repository.
func StateOfGitSource(s *GitSource) SourceState {
	st := &s.Status
	is, request := st.Conditions.Find(ConditionApplied), s.Metadata.Annotations[AnnotationSyncAt]
	answered := request == "" || request == st.Synced || syncHasFailed(st, request)
	switch {
	case st.ObservedGeneration < s.Metadata.Generation || !answered || is.Status == meta.True && st.Wanted != st.Applied:
		return SourceState{}
	case is.Reason == SourceUnreachable:
		return sourceState("", st.Conditions, false)
	}
	return sourceState(st.Wanted, st.Conditions, quotesFailure(is, st.Failed))
}

// StateOfSet returns the state of the wanted revision of a set.
func StateOfSet(s *Set) SourceState {
	if s.Status.Observed != s.Spec.Wanted.Number {
		return SourceState{}
	}
	return sourceState(s.Spec.Wanted.Name, s.Status.Conditions, s.Status.FailureOf(s.Spec.Wanted) != nil)
}

// KioskSet is the name of the set of the directory of --manifests.
const KioskSet = "manifests"

// StateOfKiosk returns the state of the directory of --manifests. Only its manager knows of files that cannot be read, and if they never
// could, set is nil.
func StateOfKiosk(set *Set, nodes ...*Node) (s SourceState) {
	if set != nil {
		s = StateOfSet(set)
	}
	for _, n := range nodes {
		c := n.Status.Conditions.Find(ConditionManifestsApplied)
		if c.Status != meta.False || n.Status.Role == RoleWorker || s.Failed && quotes(c, s.Applied) {
			continue
		}
		c.Type, c.Message = ConditionApplied, "on node "+n.Metadata.Name+": "+c.Message
		return sourceState("", meta.Conditions{c}, false)
	}
	return s
}

// StateOfBundle returns the state of the last bundle that was brought. set is its set, which knows of a bundle first, or nil.
func StateOfBundle(b *Bundle, set *Set) SourceState {
	own, ofSet, number := sourceState(strconv.FormatInt(b.Status.Number, 10), b.Status.Conditions, false), SourceState{}, int64(0)
	if set != nil && set.Metadata.Owner.UID == b.Metadata.UID {
		ofSet = StateOfSet(set)
		number, _ = strconv.ParseInt(set.Spec.Wanted.Name, 10, 64)
	}
	switch {
	case own.Applied.Reason == SourceRefused && !isCopyOf(own.Applied, ofSet.Applied):
		own.Revision = "" // a manager has refused it before it became a revision
	case number > b.Status.Number && ofSet.Applied.Status == meta.True: // the Bundle is about to say so
		return SourceState{}
	case number >= max(b.Status.Number, 1):
		return ofSet
	case own.Applied.Status != meta.True:
	case b.Status.Objects > 0: // it was applied without a set, and nobody judges it
		own.Healthy = meta.Condition{}
	default:
		own.Healthy = meta.Condition{Type: ConditionHealthy, Status: meta.True, Reason: "Running", Message: "it has only images"}
	}
	return own
}

func sourceState(revision string, all meta.Conditions, takenBack bool) SourceState {
	s := SourceState{Revision: revision, Applied: all.Find(ConditionApplied), Healthy: all.Find(ConditionHealthy)}
	switch s.Applied.Status {
	case "":
		return SourceState{}
	case meta.True:
		return s
	}
	s.Failed = s.Applied.Reason != SourcePending && (s.Applied.Reason != SourceUnconfirmed || takenBack)
	s.Healthy = s.Applied
	s.Healthy.Type = ConditionHealthy
	return s
}
