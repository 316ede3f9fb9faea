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
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/fence"
)

// caseOf returns the facts on which the policy of rollbacks decides about a failure, as of the last verdict.
func (r *run) caseOf(f v1.SetFailure) rollback.Case {
	st, clock := r.status, r.clock()
	c := rollback.Case{
		Fails:      clock.verdict.state == failed,
		FailingFor: r.tx.Now().Sub(clock.failingSince),
		Recovering: clock.verdict.recovering,
		Hold:       r.policy.onFailure == v1.SourceHold || st.Good.Content == "" || r.isReleased(f.Cause),
		Data:       r.dataOf(f.Cause),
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
	return c.WithRetry(st.Retry)
}

// service returns the service with a key, or nil if there is none or the key is of another kind.
func (r *run) service(key meta.Key) *v1.Service {
	if svc, ok := control.Get[v1.Service](r.tx, key.Name); ok && svc.Key() == key {
		return svc
	}
	return nil
}

// failureOf returns a failure with a cause, and the tasks of that.
func (r *run) failureOf(cause meta.Key) (v1.SetFailure, []*v1.Task) {
	if svc := r.service(cause); svc != nil {
		return v1.SetFailure{Cause: cause, Template: v1.WantedTemplate(svc)}, r.currentTasks(svc)
	}
	return v1.SetFailure{Cause: cause}, control.Where[v1.Task](r.tx, v1.ByService, v1.JobService(cause.Name))
}

// handleFailure records the failure of the applied revision, unless the policy gives it time to recover.
func (r *run) handleFailure(clock *clock, hasRun bool) {
	st, v := r.status, clock.verdict
	f, tasks := r.failureOf(v.key)
	c := r.caseOf(f)
	if isKeptNow(st, probationOf(st, v.entry)) { // a writer gets time to recover, but has not been tried in turn with anything
		c.HasServed, c.Retries = true, 0
	}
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
	if r.isReleased(v.key) {
		r.failRelease(f, v.message)
		return
	}
	version := st.Applied
	if i := probationOf(st, v.entry); i >= 0 { // an earlier revision is to blame
		if first := rollback.RolledBackFrom(st); first != nil && isKeptNow(st, i) {
			version = restOf(first.Version, st.Applied)
		}
		reopen(st, i)
	}
	if st.FailureOf(st.Applied) != nil || st.Good.Same(st.Applied) {
		return
	}
	r.fail(version, v1.SourceUnhealthy, blame(st, v.entry, version)+": "+decision.Explain(v.message))
	if decision.Note != "" {
		r.hold(decision.Note)
	}
	st.Failed[0].Cause, st.Failed[0].Template = f.Cause, f.Template
	st.Retry = rollback.AwaitImages(st.Retry, tasks)
}

// hold records that the failed revision stays, so that its services are rolled back one by one where they can be.
func (r *run) hold(message string) {
	c := meta.Condition{Type: rollback.ConditionHeld, Status: meta.True, Reason: "NoRollback", Message: short(message)}
	r.status.Conditions = r.status.Conditions.With(c, r.tx.Now())
}

func (r *run) isHeld() bool {
	return r.status.Conditions.Find(rollback.ConditionHeld).Status == meta.True
}

// isOneByOne reports whether the services go back by themselves, because the rollback of all of them has failed.
func (r *run) isOneByOne() bool { return r.isHeld() && rollback.FailedRollbacks(r.status.Retry) > 0 }

// blameNewService makes a service the cause of a failure if it fails while the others go back one by one, and has no
// revision to do that. It must work whichever versions the others settle on.
func (r *run) blameNewService(f *v1.SetFailure) bool {
	for _, m := range r.clock().verdict.all {
		fails := m.state == failed && !m.recovering
		if !fails || !r.isOneByOne() || !r.needsSet(m.key) {
			continue
		}
		if svc := r.service(m.key); svc.Spec.WritesStorage() || len(svc.Spec.DependsOn) > 0 || policy.IsOneShot(svc) {
			continue
		}
		if own, tasks := r.failureOf(m.key); f.Cause != own.Cause {
			f.Cause, f.Template, f.Message = own.Cause, own.Template, short(f.Message+"; service "+m.entry+" has failed, too")
			r.status.Retry.Images = nil
			r.status.Retry = rollback.AwaitImages(r.status.Retry, tasks)
		}
		return true
	}
	return false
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
	isLeftToServices := r.isHeld() && !r.blameNewService(f) // they may have gone back alone by now
	c := r.caseOf(*f)
	c.Fails, c.FailingFor, c.Recovering = true, rollback.Forever, false
	c.Several = isLeftToServices
	if !r.isHeld() { // the failure was judged when it was recorded, and a crashing task is ready at times
		c.Data = min(c.Data, rollback.Written)
	}
	return st.Good, rollback.Decide(c).Action == rollback.GoBack
}

// maxKept is the number of kept objects that the status names.
const maxKept = 10

// UndoneVariables names the variables with credentials to which a rollback gives their earlier values.
func UndoneVariables(failed, restored v1.Env) []string {
	return rollback.UndoneVariables(failed, restored)
}

// rollbackJob returns the commit of a rollback.
func (r *run) rollbackJob(to v1.SetVersion) Job {
	keep, endsTrial := &Keep{}, r.status.Previous != nil
	if !endsTrial {
		keep = r.evidence()
	}
	now := r.tx.Now()
	return Job{Version: to, Back: !endsTrial, Keep: keep, Record: func(st *v1.SetStatus, c Commit) {
		result := to
		if len(c.Kept) > 0 {
			result = mixOf(c, to, st.Applied)
		}
		f := st.FailureOf(st.Applied)
		if kept := rollback.KeptIn(result); f != nil {
			f.Kept = kept[:min(len(kept), maxKept)]
		}
		if f != nil && len(c.Undone) > 0 && !endsTrial { // the trial has named them
			f.Message += rollback.UndoneNote + listed(c.Undone)
		}
		if f != nil && len(c.Unfenced) > 0 {
			f.Message += fence.LiftedNote + listed(c.Unfenced)
		}
		if !endsTrial || st.Good.Same(to) {
			st.Good = result
		}
		st.Applied, st.AppliedAt, st.Previous, st.Incomplete = result, now, nil, c.More
		watch(st, c, now)
		setPhase(st, rolledBack, describeRollback(to, c), now)
		if !endsTrial {
			keep.continueProbation(st, to, c)
			reportRollback(r.set, st, now)
		}
	}}
}

// rollBack returns to an earlier revision.
func (r *run) rollBack(to v1.SetVersion) {
	j := r.rollbackJob(to)
	p := r.want(fmt.Sprint("rollback", j.Keep), j, time.Minute)
	note := r.rollbackNote(to)
	if control.IsPermanent(p.Err) || p.Err != nil && p.Runs >= quietRuns {
		problem := fmt.Sprintf("cannot roll back to %s: %v", to.Title, p.Err)
		r.hold(problem)
		note = "; " + problem
	} else if j.Back {
		return // whoever waits or is alerted sees only one message, and only the commit tells what is kept and undone
	}
	if message := r.blocked(); message != "" {
		r.report(r.blockedReason(), message+note)
	}
}

func describeRollback(to v1.SetVersion, c Commit) string {
	message := cmp.Or(to.Title, "what was there before") + " runs again"
	if len(c.Kept) > 0 {
		message += "; these are not taken back: " + listed(c.Kept)
		for _, step := range c.Steps[:min(len(c.Steps), maxKept)] {
			message += "; " + step.String()
		}
	}
	if len(c.Undone) > 0 {
		message += rollback.UndoneNote + listed(c.Undone)
	}
	if len(c.Unfenced) > 0 {
		message += fence.LiftedNote + listed(c.Unfenced)
	}
	if len(c.Released) > 0 {
		message += "; what was there before the set had it stays as it is now: " + strings.Join(c.Released, ", ")
	}
	return message
}

// decide returns what the policy does about a case, and asks for a run at the end of a wait.
func (r *run) decide(c rollback.Case) rollback.Decision {
	decision := rollback.Decide(c)
	if decision.Action == rollback.Wait {
		r.wake(decision.After)
	}
	return decision
}

// wayForward returns the failure whose revision is tried again if a restored member fails, or nil. That is the one for
// which the member was taken back, or else the first.
func wayForward(st *v1.SetStatus, restored meta.Key) (f *v1.SetFailure) {
	if rollback.RolledBackFrom(st) == nil {
		return nil
	}
	for i, next := range lastFailures(st) {
		if f == nil || f.Cause != restored && !next.LeftOut {
			f = &st.Failed[i]
		}
	}
	return f
}

// goesForward judges a rollback, and reports whether the revision that has failed is being applied again.
func (r *run) goesForward() bool {
	st, now, verdict := r.status, r.tx.Now(), r.clock().verdict
	failure := verdict.member
	fails := verdict.state == failed && probationOf(st, failure.entry) < 0 && !r.isReleased(failure.key) // others go further back
	f := wayForward(st, failure.key)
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
	c := r.caseOf(*f)
	c.RolledBack, c.Fails = true, fails
	c.RolledBackFor = now.Sub(r.clock().began)
	if svc := r.service(failure.key); svc != nil {
		c.Serves = r.judge.Serves(svc)
	}
	if cause := r.service(f.Cause); cause != nil && r.judge.Serves(cause) {
		like := &v1.Task{Spec: v1.TaskSpec{TaskTemplate: cause.Spec.TaskTemplate}}
		stopsFirst := v1.WhyStopsFirst(cause, like, &like.Spec.TaskTemplate) != ""
		c.Cured = c.HasServed || stopsFirst // otherwise its old tasks outlast a failed update
	}
	c.ImageArrived = wanted.Same(v) && rollback.ImagesArrived(r.tx, st.Retry, r.FindImage)
	if c.ImageArrived && rollback.Decide(c).Action == rollback.GoForward { // no lock is taken for a retry that is not due
		c.ImageArrived = r.mayRetry(v)
	}
	if r.decide(c).Action != rollback.GoForward {
		return false
	}
	retry := c.NextRetry(failure.message)
	judged := maps.Clone(st.Changed)
	for entry, template := range judged {
		if svc := r.service(keyOf(entry)); svc != nil && template == unwatched {
			judged[entry] = TemplateOf(svc)
		}
	}
	j := Job{Version: v, Record: func(st *v1.SetStatus, c Commit) {
		st.Failed = st.Failed[slices.IndexFunc(st.Failed, func(f v1.SetFailure) bool { return f.Version.Same(v) })+1:]
		if last := len(st.Probations) - 1; isKeptNow(st, last) { // the next rollback chooses anew what it keeps
			reopen(st, last)
		} else if st.Good.Same(st.Applied) {
			st.Since = c.Revision
		}
		for i, origin := range st.Origins { // or the next revision would not know of the versions that run again
			if origin.Version.Same(v) {
				st.Origins[i].Since = max(origin.Since, st.Since)
			}
		}
		st.Applied, st.AppliedAt, st.Incomplete, st.Changed = v, now, c.More, maps.Clone(judged)
		watch(st, c, now)
		st.Retry = retry
		setPhase(st, rolledForward, v.Title+" runs again: "+retry.Message, now)
	}}
	j.Version.Force = true // the guards have seen it
	return !control.IsPermanent(r.want("forward", j, time.Minute).Err)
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
