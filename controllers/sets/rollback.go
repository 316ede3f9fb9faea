package sets

import (
	"cmp"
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

// caseOf returns the facts on which the policy of rollbacks decides about a failure, as of the last verdict.
func (r *run) caseOf(f v1.SetFailure) rollback.Case {
	st, clock := r.status, r.clock()
	c := rollback.Case{
		Fails:      clock.verdict.state == failed,
		FailingFor: r.tx.Now().Sub(clock.failingSince),
		Recovering: clock.verdict.recovering,
		Hold:       r.policy.onFailure == v1.SourceHold || st.Good.Content == "",
		Traits:     r.judge.TraitsOf(f.Cause, f.Template),
	}
	failing := 0
	for _, m := range clock.verdict.all {
		if m.state == failed && m.key.Kind == v1.ServiceKind.Name && !r.needsSet(m.key) {
			failing++
		}
	}
	cause := r.service(f.Cause)
	c.Several = failing > 1 || cause != nil && r.judge.HasSkippedRevision(cause)
	return c.WithRetry(st.Retry, control.List[v1.Node](r.tx))
}

// service returns the service with a key, or nil if there is none or the key is of another kind.
func (r *run) service(key meta.Key) *v1.Service {
	if svc, ok := control.Get[v1.Service](r.tx, key.Name); ok && svc.Key() == key {
		return svc
	}
	return nil
}

// handleFailure records the failure of the applied revision, unless the policy gives it time to recover.
func (r *run) handleFailure(clock *clock, hasRun bool) {
	st, v := r.status, clock.verdict
	f := v1.SetFailure{Cause: v.key}
	tasks := control.Where[v1.Task](r.tx, v1.ByService, v1.JobService(v.key.Name))
	if svc := r.service(v.key); svc != nil {
		f.Template, tasks = v1.WantedTemplate(svc), r.currentTasks(svc)
	}
	c := r.caseOf(f)
	decision := r.decide(c)
	waits := decision.Action == rollback.Wait
	if waits && hasRun {
		r.setPhase(crashing, v.message)
	} else {
		r.setPhase(notRunning, v.message)
	}
	if waits {
		return
	}
	if i := probationOf(st, v.entry); i >= 0 { // an earlier revision is to blame
		st.Good, st.Since, st.Probations = st.Probations[i].Good, st.Probations[i].Since, st.Probations[:i]
	}
	if st.FailureOf(st.Applied) != nil || st.Good.Same(st.Applied) {
		return
	}
	r.fail(v1.SourceUnhealthy, st.Applied.About()+": "+decision.Explain(v.message))
	if decision.Note != "" {
		r.hold(decision.Note)
	}
	if !c.Unrecorded {
		st.Failed[0].Cause, st.Failed[0].Template = f.Cause, f.Template
		st.Retry = rollback.AwaitImages(st.Retry, tasks)
	}
}

// hold records that the failed revision stays, so that its services are rolled back one by one where they can be.
func (r *run) hold(message string) {
	c := meta.Condition{Type: rollback.ConditionHeld, Status: meta.True, Reason: "NoRollback", Message: short(message)}
	r.status.Conditions = r.status.Conditions.With(c, r.tx.Now())
}

func (r *run) isHeld() bool {
	return r.status.Conditions.Find(rollback.ConditionHeld).Status == meta.True
}

// isStranded reports whether a service fails while the others go back one by one, and has no revision to do that.
func (r *run) isStranded(m member) bool {
	oneByOne := r.isHeld() && rollback.FailedRollbacks(r.status.Retry) > 0
	return oneByOne && m.state == failed && !m.recovering && r.needsSet(m.key) && r.isIndependent(r.service(m.key))
}

// isIndependent reports whether a service can be taken back whichever versions the others have settled on. Its changed
// Secrets and Configs go back with it, and would restart those that share them. Only the login for its registry stays.
func (r *run) isIndependent(svc *v1.Service) bool {
	template := svc.Spec.TaskTemplate
	template.ImageCredentials = ""
	own, _ := template.Sources()
	own = slices.DeleteFunc(own, func(key meta.Key) bool {
		source, ok := r.tx.Snapshot(key.Kind).Get(key)
		return ok && source.Meta().Revision <= r.status.Since
	})
	sharesSource := func(other *v1.Service) bool {
		used, _ := other.Spec.Sources()
		return other.Key() != svc.Key() && slices.ContainsFunc(used, func(key meta.Key) bool { return slices.Contains(own, key) })
	}
	hasTies := svc.Spec.WritesStorage() || len(svc.Spec.DependsOn) > 0
	return canGoBack(svc) && !hasTies && !slices.ContainsFunc(control.List[v1.Service](r.tx), sharesSource)
}

// wayBack returns the revision to which the applied one has to be rolled back, if any.
func (r *run) wayBack() (v1.SetVersion, bool) {
	st := r.status
	if st.Previous != nil {
		return *st.Previous, true
	}
	f := st.FailureOf(st.Applied)
	if f == nil || st.Good.Same(st.Applied) {
		return st.Good, false
	}
	c := r.caseOf(*f)
	c.Fails, c.FailingFor, c.Recovering = true, rollback.Forever, false
	c.Several = r.isHeld() && !slices.ContainsFunc(r.clock().verdict.all, r.isStranded) // they may have gone back alone by now
	return st.Good, rollback.Decide(c).Action == rollback.GoBack
}

// maxKept is the number of kept objects that the status names.
const maxKept = 10

// UndoneVariables names the variables with credentials to which a rollback gives their earlier values.
func UndoneVariables(failed, restored v1.Env) []string {
	return rollback.UndoneVariables(failed, restored)
}

// wantRollback declares the commit of a rollback. keep is nil if that ends a trial.
func (r *run) wantRollback(to v1.SetVersion, keep *Keep) control.Progress[struct{}] {
	j := Job{Version: to, Back: keep != nil, Keep: keep}
	if !j.Back {
		j.Version.Content = "" // the trial has restored the objects, and has left alone what others have changed since
	}
	now, canRecord := r.tx.Now(), rollback.CanRecord(control.List[v1.Node](r.tx))
	strandedRetry := r.retryOfStranded(keep)
	j.Record = func(st *v1.SetStatus, c Commit) {
		kept := rollback.RememberKept(&c.Version, c.Kept)
		f := cmp.Or(st.FailureOf(st.Applied), rollback.RolledBackFrom(st))
		if f != nil && canRecord {
			f.Kept = kept[:min(len(kept), maxKept)]
			keep.blameStranded(f)
			st.Retry = cmp.Or(strandedRetry, st.Retry)
		}
		if f != nil && len(c.Undone) > 0 {
			f.Message += rollback.UndoneNote + listed(c.Undone)
		}
		st.Applied, st.AppliedAt, st.Previous, st.Incomplete = to, now, nil, c.More
		if keep != nil {
			st.Applied, st.Good = c.Version, c.Version
			keep.endProbations(st, to)
		}
		watch(st, c, now)
		setPhase(st, rolledBack, describeRollback(to, c), now)
		if keep != nil {
			reportRollback(r.set, st, now)
		}
	}
	return r.want(fmt.Sprint("rollback", keep), j, time.Minute)
}

// rollBack returns to an earlier revision.
func (r *run) rollBack(to v1.SetVersion) {
	var keep *Keep
	if r.status.Previous == nil {
		keep = r.keep()
	}
	p := r.wantRollback(to, keep)
	note := r.rollbackNote(to)
	if control.IsPermanent(p.Err) || p.Err != nil && p.Runs >= quietRuns {
		problem := fmt.Sprintf("cannot roll back to %s: %v", to.Title, p.Err)
		r.hold(problem)
		note = "; " + problem
	} else if keep != nil {
		return // whoever waits or is alerted sees only one message, and only the commit tells what is kept and undone
	}
	if message := r.blocked(); message != "" {
		r.report(r.blockedReason(), message+note)
	}
}

func describeRollback(to v1.SetVersion, c Commit) string {
	message := cmp.Or(to.Title, "what was there before") + " runs again"
	if len(c.Kept) > 0 {
		message += "; these are not taken back: " + strings.Join(c.Kept, ", ")
	}
	if len(c.Undone) > 0 {
		message += rollback.UndoneNote + listed(c.Undone)
	}
	if len(c.Released) > 0 {
		message += "; what was there before the set had it stays as it is now: " + strings.Join(c.Released, ", ")
	}
	return message
}

// revisesRollback judges a rollback, and reports whether it is being extended to services that it has kept, or given up.
func (r *run) revisesRollback() bool {
	p, _ := r.partialRollback()
	keep := r.keepFewer(p.Services)
	if keep == nil || len(keep.Faulty) == 0 {
		return r.goesForward()
	}
	c := r.caseOf(v1.SetFailure{Cause: r.clock().verdict.key})
	c.HasServed, c.Retries = true, 0 // a writer gets time to recover, but has not been tried in turn with anything
	return r.decide(c).Action == rollback.GoBack && !control.IsPermanent(r.wantRollback(p.Good, keep).Err)
}

// decide returns what the policy does about a case, and asks for a run at the end of a wait.
func (r *run) decide(c rollback.Case) rollback.Decision {
	decision := rollback.Decide(c)
	if decision.Action == rollback.Wait {
		r.wake(decision.After)
	}
	return decision
}

// goesForward reports whether the revision that has failed is being applied again.
func (r *run) goesForward() bool {
	st, now := r.status, r.tx.Now()
	f := rollback.RolledBackFrom(st)
	if f == nil || f.Version.Content == "" {
		return false
	}
	v, wanted := f.Version, r.set.Spec.Wanted
	if wanted.Same(v) {
		v = wanted
	}
	if v.Generation != r.policy.generation { // its signer may not be trusted any more
		return false
	}
	c, failure := r.caseOf(*f), r.clock().verdict
	c.RolledBack = true
	c.RolledBackFor = now.Sub(r.clock().began)
	if svc := r.service(failure.key); svc != nil {
		c.Serves = r.judge.Serves(svc)
	}
	if cause := r.service(f.Cause); cause != nil && r.judge.Serves(cause) {
		c.Cured = c.HasServed || cause.Spec.WritesStorage() // otherwise its old tasks outlast a failed update
	}
	c.ImageArrived = wanted.Same(v) && rollback.ImagesArrived(r.tx, st.Retry, r.FindImage) && r.isInWindow()
	if r.decide(c).Action != rollback.GoForward {
		return false
	}
	retry := c.NextRetry(failure.message)
	p, isPartial := r.partialRollback()
	kept := map[string]string{}
	for _, name := range p.Services {
		if svc := r.service(keyOf(name)); svc != nil {
			kept[name] = TemplateOf(svc)
		}
	}
	j := Job{Version: v, Record: func(st *v1.SetStatus, c Commit) {
		st.Failed = slices.DeleteFunc(st.Failed, func(f v1.SetFailure) bool { return f.Version.Same(v) })
		judged := maps.Clone(st.Changed)
		recordApplied(st, v, c, now)
		for entry, template := range judged { // a commit leaves out the Ingresses that are broken already
			if keyOf(entry).Kind == v1.IngressKind.Name {
				st.Changed[entry] = template
			}
		}
		if isPartial { // the next rollback chooses anew what it keeps
			forgetProbations(st)
			maps.Copy(kept, st.Changed)
			st.Good, st.Since, st.Changed = p.Good, p.Since, kept
		}
		st.Retry = retry
		setPhase(st, rolledForward, v.Title+" runs again: "+retry.Message, now)
	}}
	j.Version.Force = true // the guards have seen it
	return !control.IsPermanent(r.want("forward", j, time.Minute).Err)
}

// isInWindow reports whether changes are allowed now, and otherwise asks for a run when they may be.
func (r *run) isInWindow() bool {
	open, next := v1.InWindow(r.policy.windows, r.policy.timeZone, r.tx.Now())
	if !open {
		r.wake(min(next.Sub(r.tx.Now()), r.policy.interval))
	}
	return open
}

// reportRollback ends the condition Applied in the commit of a rollback, so that no status has both.
func reportRollback(set *v1.Set, st *v1.SetStatus, now time.Time) {
	f := st.FailureOf(set.Spec.Wanted)
	if f == nil || f.Version.Name != set.Spec.Wanted.Name || st.Conditions.Find(v1.ConditionApplied).Status != meta.True {
		return
	}
	after := &run{set: set, status: st}
	message := short(f.Message + after.rollbackNote(st.Applied))
	is := meta.Condition{Type: v1.ConditionApplied, Status: meta.False, Reason: f.Reason, Message: message}
	st.Conditions = st.Conditions.With(is, now)
}
