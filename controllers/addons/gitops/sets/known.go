package sets

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
)

// KnownFailure is a failure that was rolled back, and that a later revision must not repeat.
type KnownFailure struct {
	v1.SetFailure
	// Other, if set, is what has failed when the rest of that revision was applied.
	Other meta.Key
	// Unsettled is set while it is not known yet whether the rollback works. A revision that relies on it has to wait.
	Unsettled bool
}

// settleTime is how long a revision waits for the outcome of a rollback.
const settleTime = 3 * time.Minute

// lastFailures returns the failures of the revision that has failed last: those of its rests, and then its own.
func lastFailures(st *v1.SetStatus) []v1.SetFailure {
	for i, f := range st.Failed {
		if f.Version.Number != st.Failed[0].Version.Number {
			return st.Failed[:i]
		}
	}
	return st.Failed
}

// standingFailure returns the failure whose changes the applied revision lacks, or nil.
func standingFailure(st *v1.SetStatus) *v1.SetFailure {
	all := lastFailures(st)
	if len(all) == 0 || st.FailureOf(st.Applied) != nil {
		return nil
	}
	if f := &all[len(all)-1]; f.Version.Content != "" && f.Version.Number >= st.Applied.Number {
		return f
	}
	return nil
}

// LastFailure returns the failure that the next revision leaves out while the rollback serves, or nil.
func LastFailure(st *v1.SetStatus) *KnownFailure {
	f := standingFailure(st)
	if f == nil || f.Cause.Kind != v1.ServiceKind.Name || rollback.AwaitsImages(st.Retry) {
		return nil
	}
	known := &KnownFailure{SetFailure: *f}
	if f != &st.Failed[0] {
		known.Other = st.Failed[0].Cause
	}
	return known
}

// knownFailure returns what the wanted revision leaves out if it has not changed it, or nil.
func (r *run) knownFailure() *KnownFailure {
	st := r.status
	known := LastFailure(st)
	if known == nil || r.isRetry() {
		return nil
	}
	svc := r.service(known.Cause)
	serves := svc == nil || v1.HasToComplete(svc) || r.judge.Serves(svc)
	if serves && (ranWell(st) || st.Applied.Partial && st.Changed[known.Cause.Name] == "") {
		return known
	}
	known.Unsettled = r.isSettling()
	onlyKeptLags := serves && isKeptNow(st, probationOf(st, r.clock().verdict.entry)) // such as a long migration
	if !known.Unsettled && !onlyKeptLags {
		return nil // the failed change may be the only one that can work
	}
	return known
}

// isRetry reports whether the wanted revision is one that has failed, or is to be applied with such changes.
func (r *run) isRetry() bool {
	wanted := r.set.Spec.Wanted
	return wanted.Whole || slices.ContainsFunc(r.status.Failed, func(f v1.SetFailure) bool { return f.Version.Same(wanted) })
}

// isSettling reports whether the outcome of the applied revision is worth waiting for, and if so asks for another run.
func (r *run) isSettling() bool {
	clock := r.clock()
	left := settleTime - r.tx.Now().Sub(clock.began)
	if left <= 0 || r.hasRun() || clock.verdict.state == failed {
		return false
	}
	r.wake(left)
	return true
}

// IsLeftOut reports whether the wanted revision was applied without a known failure.
func IsLeftOut(set *v1.Set) bool {
	f := set.Status.FailureOf(set.Spec.Wanted)
	return f != nil && f.LeftOut && f.Version.Number == set.Spec.Wanted.Number
}

// leftOutNote says how to retry what the wanted commit or bundle was applied without. It is "" for other revisions.
func (r *run) leftOutNote() string {
	switch kind := r.set.Metadata.Owner.Kind; {
	case !IsLeftOut(r.set):
	case kind == v1.GitSourceKind.Name:
		return "; to retry what is left out, run gitops sync --retry"
	case kind == v1.BundleKind.Name:
		return "; to retry what is left out, run bundle apply with this bundle again"
	}
	return ""
}

// recordLeftOut records that a revision has a known failure, and returns the rest of it, which is judged like any revision.
func recordLeftOut(st *v1.SetStatus, whole v1.SetVersion, f v1.SetFailure, c Commit) v1.SetVersion {
	f.Message = short(whole.About() + ": applied without its changes to " + listed(c.LeftOut) +
		", because nothing has changed about this failure: " + f.Problem)
	f.Version, f.Kept, f.LeftOut = whole, nil, true
	// An earlier revision that was applied without it has not failed itself, so a revert may bring it back.
	st.Failed = slices.DeleteFunc(st.Failed, func(earlier v1.SetFailure) bool { return earlier.LeftOut })
	addFailure(st, f)
	return restOf(whole, mixOf(c, st.Applied, whole))
}

// restOf returns a mix under the name of a revision of which it has a part.
func restOf(v, mix v1.SetVersion) v1.SetVersion {
	v.Content, v.Parts, v.Objects, v.Steps = mix.Content, mix.Parts, mix.Objects, mix.Steps
	v.Title, v.Partial, v.Retry = titleOf(v)+rollback.InPart, true, false
	return v
}

func listed(names []string) string {
	if len(names) > maxKept {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxKept], ", "), len(names)-maxKept)
	}
	return strings.Join(names, ", ")
}
