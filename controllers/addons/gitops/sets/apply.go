package sets

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
)

// Applier makes the commits of sets.
type Applier interface {
	// Apply makes at most one commit. A refusal is marked by control.Permanent.
	Apply(context.Context, Job) error
	// Needs plans a job without applying it. It refuses what Apply would refuse.
	Needs(context.Context, Job) (Needs, error)
}

// Job is a commit that brings the cluster to a revision, or closer to it.
type Job struct {
	// Set is the set as the job was planned on, and Inputs are those of its GitSource, if it has one. The job is void when either has
	// another spec, or the set has made another commit.
	Set    *v1.Set
	Inputs string
	// Version is the revision. Its Prune and Force apply.
	Version v1.SetVersion
	// Back marks a rollback. It deletes only what is younger than status.since, and releases other objects from the set.
	Back bool
	// Keep, if set, is the evidence for a rollback. Without Back, a trial has restored the objects already.
	Keep *Keep
	// Known, if set, is left out of the revision unless that may have mended it.
	Known *KnownFailure
	// After, if set, is the revision that has failed last.
	After v1.SetVersion
	// Only, if not nil, are the only objects that the commit may change.
	Only []meta.Key
	// Confirm, if not 0, puts the changes on trial.
	Confirm time.Duration
	// Record changes the status of the set in the same commit. It is nil for a commit that only reverts manual changes.
	Record func(*v1.SetStatus, Commit)
}

// Commit describes what a job is about to write.
type Commit struct {
	// Revision is that of the store before it.
	Revision int64
	// Changed has the services whose tasks it concerns, with TemplateOf.
	Changed map[string]string
	// Trial is the name of the trial that it creates, or "".
	Trial string
	// Released are the objects that leave the set, as KIND/NAME.
	Released []string
	// Version is that of the job or, if a rollback keeps objects, a new one with these. Kept names them, as KIND/NAME.
	Version v1.SetVersion
	Kept    []string
	// LeftOut are the objects whose changes Version lacks because of a known failure.
	LeftOut []string
	// Undone are the credentials to which a rollback gives their earlier values.
	Undone []string
	// Unfenced are the objects whose tasks may reach more after a rollback, as KIND/NAME.
	Unfenced []string
	// Steps are those of the plan, if anything is taken back or left out.
	Steps []v1.UndoStep
	// Repeated are the objects that are as in Job.After, with all that they need.
	Repeated []meta.Key
	// More is set if the revision needs another commit.
	More bool
}

// TemplateOf identifies the template of a service, whether or not it is restarted.
func TemplateOf(s *v1.Service) string { return rollback.TemplateOf(s) }

// want declares a job.
func (r *run) want(kind string, j Job, every time.Duration) control.Progress[struct{}] {
	j.Set, j.Inputs = r.set, r.policy.inputs
	return control.Work[struct{}]{
		Key:   r.workKey(kind, j),
		Every: every,
		Run:   func(ctx context.Context) (struct{}, error) { return struct{}{}, r.Applier.Apply(ctx, j) },
	}.Want(r.tx)
}

func (r *run) workKey(kind string, j Job) string {
	m := r.set.Metadata
	return fmt.Sprint(kind, m.UID, m.Generation, r.set.Status.Commits, j.Version.Number, " ", j.Inputs)
}

// quietRuns is how often a job may fail for a passing reason before the status says so.
const quietRuns = 3

// applyWanted applies the wanted revision.
func (r *run) applyWanted() {
	if r.awaitsOutcome() {
		return
	}
	title := r.set.Spec.Wanted.Title
	if r.ready.refusal != nil {
		r.report(v1.SourceRefused, title+": "+r.ready.refusal.Error())
		return
	}
	if r.ready.isUnknown || r.blocked() != "" {
		return
	}
	kind, j := r.wantedJob()
	switch p := r.want(kind, j, r.policy.interval); {
	case control.IsPermanent(p.Err):
		r.report(v1.SourceRefused, title+": "+p.Err.Error())
	case p.Err != nil && p.Runs >= quietRuns:
		r.report(v1.SourcePending, title+": "+p.Err.Error())
	}
}

// awaitsOutcome reports whether the retry of a revision waits for the rest of it, which is applied. That would not be
// good yet, and the next rollback would undo it.
func (r *run) awaitsOutcome() bool { return r.status.Applied.Partial && r.isRetry() && r.isSettling() }

// wantedJob returns the job that applies the wanted revision, and the kind of its work.
func (r *run) wantedJob() (string, Job) {
	v, now := r.set.Spec.Wanted, r.tx.Now()
	neverRan, known := r.hasNeverRun(), r.knownFailure()
	j := Job{Version: v, Known: known, Record: func(st *v1.SetStatus, c Commit) {
		v := v
		if len(c.LeftOut) > 0 {
			v = recordLeftOut(st, v, known.SetFailure, c)
		}
		if neverRan && !v.Same(st.Applied) { // so it does not become good
			setPhase(st, notRunning, "", now)
		}
		recordOrigins(st, v, c)
		recordApplied(st, v, c, now)
	}}
	if f := standingFailure(r.status); f != nil {
		j.After = f.Version
	}
	if r.bringsChanges() {
		j.Confirm = r.policy.confirm
	}
	kind := "apply"
	if known != nil {
		kind = fmt.Sprint("apply the rest ", known.Unsettled)
	}
	return kind, j
}

// bringsChanges reports whether the wanted revision is more than a repetition of the applied one.
func (r *run) bringsChanges() bool {
	return r.set.Spec.Wanted.Name != r.status.Applied.Name || r.status.Applied.Partial
}

// hasNeverRun reports whether the applied revision has only waited for nodes, so that nothing is known about it.
func (r *run) hasNeverRun() bool {
	if phaseOf(r.status) != nodeDown {
		return false
	}
	hasStarted := func(t *v1.Task) bool { return !t.Status.StartedAt.IsZero() }
	for entry := range r.status.Changed {
		svc := r.service(keyOf(entry))
		if svc == nil || probationOf(r.status, entry) >= 0 {
			continue
		}
		revision, ok := control.Get[v1.Revision](r.tx, v1.RevisionName(entry, v1.WantedTemplate(svc)))
		if ok && revision.Status.Good || slices.ContainsFunc(r.currentTasks(svc), hasStarted) {
			return false
		}
	}
	return true
}

// recordApplied makes a revision the applied one.
func recordApplied(st *v1.SetStatus, v v1.SetVersion, c Commit, now time.Time) {
	was := st.Applied
	if v.Retry {
		st.Failed = slices.DeleteFunc(st.Failed, func(f v1.SetFailure) bool { return f.Version.Same(v) })
	}
	if c.Trial != "" {
		st.Trial, st.Previous = c.Trial, &was
	}
	st.Applied, st.Incomplete = v, c.More
	if v.Retry || !v.Same(was) {
		st.Retry = nil
	}
	if v.Same(was) && len(c.Changed) == 0 { // nothing new is to be judged
		if st.Good.Same(v) {
			st.Good = v
		}
		if v.Name != was.Name {
			st.AppliedAt = now
		}
		return
	}
	if ranWell(st) && !v.Same(was) && !st.Good.Same(was) {
		promote(st, was, c)
	} else if st.Good.Same(was) {
		st.Since = c.Revision
		maps.DeleteFunc(st.Changed, func(name, _ string) bool { return probationOf(st, name) < 0 })
	}
	st.AppliedAt = now
	watch(st, c, now)
}

// maxProbations limits the revisions that a set keeps for the probations of earlier ones.
const maxProbations = 5

// promote makes a revision good that has run well until the next one came. The probation of its services goes on.
func promote(st *v1.SetStatus, v v1.SetVersion, next Commit) {
	own := slices.DeleteFunc(meta.SortedKeys(st.Changed), func(name string) bool { return probationOf(st, name) >= 0 })
	st.Probations = append(st.Probations, v1.SetProbation{Services: own, Good: st.Good, Since: st.Since})
	if len(st.Probations) > maxProbations {
		for _, name := range st.Probations[0].Services {
			delete(st.Changed, name)
		}
		st.Probations = st.Probations[1:]
	}
	st.Good, st.Since = v, next.Revision
}

// probationOf returns the index of the earlier probation that has a service, or -1.
func probationOf(st *v1.SetStatus, service string) int {
	return slices.IndexFunc(st.Probations, func(p v1.SetProbation) bool { return slices.Contains(p.Services, service) })
}

// watch has the services of a commit judged.
func watch(st *v1.SetStatus, c Commit, now time.Time) {
	if st.Changed == nil && len(c.Changed) > 0 {
		st.Changed = map[string]string{}
	}
	maps.DeleteFunc(st.Changed, func(name, _ string) bool { return strings.HasPrefix(name, JobPrefix) }) // each commit names all that count
	maps.Copy(st.Changed, c.Changed)
	for i, p := range st.Probations { // a service that is changed again, or restored, is judged anew
		st.Probations[i].Services = slices.DeleteFunc(p.Services, func(name string) bool { return c.Changed[name] != "" })
	}
	st.Probations = slices.DeleteFunc(st.Probations, func(p v1.SetProbation) bool { return len(p.Services) == 0 })
	st.Services = nil // until the next assessment
	removeCondition(st, rollback.ConditionHeld)
	setPhase(st, notRunning, "its update is starting", now)
}

// resume makes the next commit of a revision that is too large for one. If that is refused, the revision has failed.
func (r *run) resume() {
	v, now := r.status.Applied, r.tx.Now()
	v.Force = true // the guard has seen all of it
	j := Job{Version: v, Back: v.Number == r.status.Good.Number, Record: func(st *v1.SetStatus, c Commit) {
		st.Incomplete = c.More
		st.Origins = nil // they would lack this part
		watch(st, c, now)
	}}
	if p := r.want("resume", j, 0); control.IsPermanent(p.Err) {
		r.fail(r.status.Applied, v1.SourceRefused, v.About()+": was applied only in part: "+p.Err.Error())
		r.tx.Requeue()
	}
}

// correctDrift reverts manual changes to the objects of the applied revision, also while its source cannot be reached.
func (r *run) correctDrift() control.Progress[struct{}] {
	v := r.status.Applied
	if r.policy.interval == 0 || v.Content == "" || r.status.Incomplete {
		return control.Progress[struct{}]{Runs: 1}
	}
	v.Prune, v.Force = v.Prune && v.Number == r.set.Spec.Wanted.Number, false
	return r.want("drift", Job{Version: v}, r.policy.interval)
}
