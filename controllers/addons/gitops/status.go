package gitops

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// CommitOf returns the commit in the name of a revision, COMMIT:PATH#VALUES.
func CommitOf(revision string) string {
	if i := strings.IndexAny(revision, ":#"); i >= 0 {
		return revision[:i]
	}
	return revision
}

// ownPort matches the local port in errors of connections, which changes each time.
var ownPort = regexp.MustCompile(`:\d+->`)

// maxMessage limits the length of errors in the status, since a repository may contain many mistakes.
const maxMessage = 4096

// report writes the result of the last sync, and the state of the set, which may be nil.
func report(tx *control.Tx, s *v1.GitSource, st *v1.GitSourceStatus, set *v1.Set, p control.Progress[Fetched]) {
	was := st.Conditions.Find(v1.ConditionApplied)
	if set != nil && (set.Status.Applied.Number != 0 || set.Spec.Wanted.Number != 0) {
		mirror(tx, st, set)
	}
	synced := p.Runs > 0 && !errors.Is(p.Err, ErrRetry)
	switch {
	case synced && p.Err != nil:
		is := meta.Condition{Type: v1.ConditionApplied, Status: meta.False, Reason: v1.SourceUnreachable, Message: ownPort.ReplaceAllString(p.Err.Error(), "->")}
		if st.ObservedGeneration, st.Refused = s.Metadata.Generation, p.Value.Commit; st.Refused != "" {
			st.Wanted, is.Reason, is.Message = st.Refused, v1.SourceRefused, "commit "+v1.ShortCommit(st.Refused)+": "+is.Message
		}
		if len(is.Message) > maxMessage {
			is.Message = strings.ToValidUTF8(is.Message[:maxMessage], "") + " ..."
		}
		if st.Conditions = st.Conditions.With(is, tx.Now()); was.Reason != is.Reason || was.Message != is.Message {
			tx.Warn(s, is.Reason, "%s", is.Message)
		}
		if request := p.Value.request; request != "" && request != st.Synced { // whoever waits for it has the answer now
			st.Conditions = st.Conditions.With(v1.SyncFailed(request), tx.Now())
		}
	case !synced && (was.Reason == v1.SourceUnreachable || was.Reason == v1.SourceRefused): // until this leader knows better
	case set == nil || set.Spec.Wanted.Number == 0 || set.Status.Observed != set.Spec.Wanted.Number || set.Status.Observed < p.Value.Number:
	default:
		is, wanted := set.Status.Conditions.Find(v1.ConditionApplied), set.Spec.Wanted
		st.Wanted, st.Refused, st.Synced, st.Conditions = CommitOf(wanted.Name), "", wanted.Request, st.Conditions.With(is, tx.Now())
		st.Conditions = slices.DeleteFunc(st.Conditions, func(c meta.Condition) bool { return c.Type == v1.SyncFailed("").Type })
		if is.Reason == v1.SourceRefused {
			st.Refused = st.Wanted
		}
		if synced {
			st.ObservedGeneration = s.Metadata.Generation
		}
	}
}

// mirror copies what the cluster has of a set.
func mirror(tx *control.Tx, st *v1.GitSourceStatus, set *v1.Set) {
	v, healthy := set.Status.Applied, set.Status.Conditions.Find(v1.ConditionHealthy)
	st.Applied, st.Revision, st.AppliedAt, st.Objects = CommitOf(v.Name), v.Name, set.Status.AppliedAt, v.Objects
	st.Author, st.Subject, st.Signer, st.Version = v.Author, v.Subject, v.Signer, v.Tag
	st.Services = set.Status.Services
	if v.Force {
		st.Forced = v.Request
	}
	good := set.Status.Good
	if hasRun := healthy.Status == meta.True || health.IsSetback(healthy); hasRun {
		good = v
	}
	if !good.Partial {
		st.Healthy = good.Name
	}
	if healthy.Reason != "" {
		st.Conditions = st.Conditions.With(healthy, tx.Now())
	}
	if overridden := set.Status.Conditions.Find(v1.ConditionOverridden); overridden.Status != "" {
		st.Conditions = st.Conditions.With(overridden, tx.Now())
	} else {
		st.Conditions = slices.DeleteFunc(st.Conditions, func(c meta.Condition) bool { return c.Type == v1.ConditionOverridden })
	}
	st.Failed = nil
	for _, f := range set.Status.Failed {
		st.Failed = append(st.Failed, v1.FailedRevision{Revision: f.Version.Name, Reason: f.Reason, Message: f.Message})
	}
}
