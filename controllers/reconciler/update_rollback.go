package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// stopIfFailed reports whether the update has failed and does not continue. It rolls back if the policy says so. With
// FailureAction Continue late tasks count as done.
func (u *update) stopIfFailed() bool {
	if u.isAborted() {
		if !u.rollBack("aborted on request") {
			u.pause("aborted on request, and there is no earlier revision to return to" + u.fenceNote())
		}
		return true
	}
	failure := u.failure()
	c := u.caseOf(failure)
	switch {
	case failure == "":
		return false
	case u.how.FailureAction == v1.Continue:
		u.ready, u.unready = append(u.ready, u.unready...), nil
		return false
	}
	u.result.doubtful = !u.onlyRestarts()
	decision := rollback.Decide(c)
	if decision.Action == rollback.GoBack {
		u.rollout.Probation = true
		u.rollout.Retry = rollback.AwaitImages(u.rollout.Retry, u.unready)
		return u.rollBack(failure)
	}
	if decision.Action == rollback.Wait {
		u.plan.explain(nil, "it is rolled back if the failure lasts")
		u.plan.requeueAfter(decision.After)
	}
	why := decision.Explain(failure) + u.fenceNote()
	if was := u.svc.Status.Rollout; was == nil || was.Phase != v1.RolloutPaused {
		u.plan.warn("UpdateFailed", "the update stops: %s", why)
	}
	u.pause(why)
	u.rollout.Failed = true
	return true
}

// failure returns why the update has failed, or "".
func (u *update) failure() string {
	if failing := u.failing(); !u.tolerates(len(failing)) {
		return u.examine(failing[0]).Problem
	}
	return u.missedDeadline()
}

// missedDeadline returns why the update has made no progress within update.progressDeadline, or "".
func (u *update) missedDeadline() string {
	// far grows with each step that any new task takes.
	far, suspended := len(u.unready)+len(u.ready), false
	for _, t := range u.ready {
		far += t.Status.Initialized
		if u.untilHealthy(t, u.svc.Spec.MinHealthyTime()) > 0 {
			continue
		}
		u.up.reset(t)
		if u.slots.leaving[slotOf(t)] == nil {
			far += 2
		}
	}
	waits := slices.DeleteFunc(slices.Clone(u.unready), u.awaitsNodeOrRoom)
	excused := slices.ContainsFunc(waits, func(t *v1.Task) bool { return u.examine(t).Excused })
	// The deadline starts over when any of this changes.
	is := fmt.Sprint(u.attempt(), u.rollout.Step, u.paused(), excused, u.isUnplaceable(), len(waits) < len(u.unready))
	var last *v1.Task // the one without progress for the longest time
	var still time.Duration
	awaitsStop := slices.ContainsFunc(waits, policy.AwaitsTurn) && health.AwaitedStop(health.InputOf(u.tx), waits...) != nil
	for _, t := range waits {
		far += startProgress(t)
		isDeferred := u.plan.holdsPredecessorOf(t)
		suspends := suspendsDeadline(t) || policy.IsMigrating(t) || isDeferred || awaitsStop && policy.AwaitsTurn(t)
		suspended = suspended || suspends
		if own := u.up.stuckFor(t, is, suspends, u.now); last == nil || own > still {
			last, still = t, own
		}
	}
	left := time.Duration(*u.how.ProgressDeadline) - min(u.up.unchangedFor(u.svc.Metadata.Name, is, far, u.now), still)
	if len(waits) == 0 || u.up == nil || u.paused() {
		return ""
	}
	if left > 0 || suspended || excused { // a slow network may take as long as it needs
		u.plan.requeueAfter(max(left, pullPollInterval))
		return ""
	}
	why := fmt.Sprintf("no further task became ready within %s: %s", *u.how.ProgressDeadline, u.examine(last).Problem)
	if last.Status.Reason == v1.ReasonInitializing {
		why += "; if tasks need more time, raise update.progressDeadline"
	}
	return why
}

// tolerates reports whether an update continues with a number of failing tasks.
func (u *update) tolerates(failing int) bool {
	return rollback.Tolerates(u.how, failing, len(u.replicas.wanted))
}

// caseOf returns the facts on which the policy of rollbacks decides. failure is that of the running revision, or "".
func (u *update) caseOf(failure string) rollback.Case {
	r := u.rollout
	c := rollback.Case{RolledBack: r.Phase == v1.RolledBack, Fails: failure != "", ImageArrived: u.undo.imagesArrived}
	c.FailingFor = u.up.unchangedFor(u.svc.Metadata.Name+" failure", u.attempt()+strconv.FormatBool(c.Fails), 0, u.now)
	if c.RolledBack {
		c.RolledBackFor = u.up.unchangedFor(u.svc.Metadata.Name+" rollback", u.attempt(), 0, u.now)
	}
	if c.Fails {
		failing := u.failing()
		isDown := func(t *v1.Task) bool { return !u.examine(t).Recovering }
		c.Recovering = len(failing) > 0 && !slices.ContainsFunc(failing, isDown)
		c.Serves = u.judge.Serves(u.svc) || u.onlyLacksRoom()
		c.Unplaceable = u.isUnplaceable()
		c.Traits = u.judge.TraitsOf(u.svc.Key(), r.Template)
		good := u.history.lastGood(u.tx, u.svc)
		c.Hold = u.onlyRestarts() || good == nil || !u.judge.GoesBackAlone(u.svc, u.pauseLeavesItDown(c.Traits, good))
		if !c.Hold && !c.RolledBack {
			later := u.history.all[:slices.Index(u.history.all, good)]
			c.Data = u.judge.DataOf(u.svc.Key(), rollback.Change{Revisions: later})
			earlier := meta.CloneOf(u.svc)
			good.Spec.Restore(earlier)
			c.Missing = cmp.Or(referencesOf(u.tx, earlier, good).missing, u.replicas.refusalOfAll(earlier))
		}
	}
	return c.WithRetry(r.Retry)
}

// pauseLeavesItDown reports whether a pause would leave a service down, although neither its spec nor its data made
// the old tasks stop first. That happens when there is no room for two.
func (u *update) pauseLeavesItDown(traits rollback.Traits, good *v1.Revision) bool {
	spec := &u.svc.Spec
	hasPorts := len(spec.Ports)+len(spec.NodePorts) > 0
	mayBeScript := traits.RunsOnce || spec.Restart.Policy != v1.RestartAlways && !hasPorts // which must not run again
	if traits.HasServed || mayBeScript || u.how.Order != v1.OrderAuto {
		return false
	}
	hasData := good.Spec.Template.WritesStorage() || slices.ContainsFunc(u.all, func(t *v1.Task) bool { return v1.StopsBeforeSuccessor(u.svc, t) })
	hasOldTask := len(u.old) > 0 || len(u.slots.leaving) > 0
	return !hasData && !hasOldTask && !mayServe(u.tx, u.svc)
}

// onlyLacksRoom reports whether a service serves, and none of the tasks that it waits for has a node.
func (u *update) onlyLacksRoom() bool {
	hasNode := func(t *v1.Task) bool { return t.Spec.Node != "" }
	return mayServe(u.tx, u.svc) && len(u.unready) > 0 && !slices.ContainsFunc(u.unready, hasNode)
}

func (u *update) isUnplaceable() bool { return len(u.placement.unfit) == len(u.nodes) }

func (u *update) isAborted() bool {
	return u.svc.Metadata.Annotations[v1.AnnotationAborted] == u.rollout.Name()
}

// rollBack starts a rollback to the last good revision. It only records that: the next run plans with the earlier
// template. It returns false if there is no good revision.
func (u *update) rollBack(why string) bool {
	to := u.history.lastGood(u.tx, u.svc)
	if to == nil {
		return false
	}
	if names := undoneCredentials(u.tx, u.svc, to); len(names) > 0 {
		why += rollback.UndoneNote + strings.Join(names, ", ")
	}
	u.rollout.Phase, u.rollout.To, u.rollout.Message = v1.RolledBack, to.Spec.Number, why
	u.plan.warn(string(v1.RolledBack), "revision %d is rolled back, and revision %d runs again: %s",
		u.rollout.Revision, u.rollout.To, why)
	u.plan.requeue()
	return true
}

// undoneCredentials names the Secrets and variables of which a service gets earlier values when it returns to a
// revision.
func undoneCredentials(tx *control.Tx, svc *v1.Service, to *v1.Revision) (names []string) {
	template := &to.Spec.Template
	for _, source := range to.Spec.Sources {
		now := jobplan.SourceOf(tx, source.Key())
		if source.Kind != v1.SecretKind.Name || source.Version == 0 || now == nil {
			continue
		}
		then := earlierVersion(tx, svc, now, to)
		if then != nil && v1.DigestOf(template.UsedPart(then)) != v1.DigestOf(template.UsedPart(now)) {
			names = append(names, "secret/"+source.Name)
		}
	}
	return append(names, rollback.UndoneVariables(svc.Spec.Env, template.Env)...)
}

// goesForward judges a rollback, and reports whether it is given up. Like rollBack it only records that.
func (u *update) goesForward() bool {
	r, failure := u.rollout, ""
	if u.isAborted() {
		r.Probation = false
		return false
	}
	if r.Probation {
		failure = u.failure()
	}
	if r.Probation && failure == "" && len(u.old) == 0 {
		u.followProbation()
	}
	c := u.caseOf(failure)
	decision := rollback.Decide(c)
	if decision.Action == rollback.Wait {
		u.plan.requeueAfter(decision.After)
	}
	if decision.Action != rollback.GoForward {
		return false
	}
	*r = v1.Rollout{Template: r.Template, Revision: r.Revision, Phase: v1.RolloutProgressing, Retry: c.NextRetry(failure)}
	if !c.ImageArrived { // no task serves that steps could spare
		r.Step = len(u.how.Steps)
	} else if u.how.Strategy == v1.BlueGreen {
		r.Serving = u.hash
	}
	u.plan.warn("RolledForward", "revision %d runs again: %s", r.Revision, r.Retry.Message)
	u.plan.requeue()
	return true
}

// onlyRestarts reports whether the rollout replaces tasks by the same template, which has run well before. If that
// fails, an earlier revision is no remedy.
func (u *update) onlyRestarts() bool {
	return u.dependencies.status != nil && u.dependencies.status.RestartOf == u.rollout.Template
}

// examine returns what a task of the update tells about its revision.
func (u *update) examine(t *v1.Task) rollback.Evidence {
	return u.judge.Examine(u.svc, t, u.rollout.Phase == v1.RolloutComplete)
}

// failing returns the new tasks that fail by their own fault.
func (u *update) failing() (out []*v1.Task) {
	for _, t := range slices.Concat(u.unready, u.ready) {
		if u.awaitsNodeOrRoom(t) {
			if u.onFaultyDisk(t) {
				u.examine(t) // so that its failures are still excused when the disk works again
			}
			continue
		}
		e := u.examine(t)
		u.result.doubtful = u.result.doubtful || e.Doubtful && !e.Fails
		if e.Fails {
			out = append(out, t)
		}
		if e.Watch > 0 && t.Status.Reason == v1.ReasonNotReady || e.Excused { // no change of the task will trigger a run
			u.plan.requeueAfter(e.Watch)
		}
	}
	return out
}

// attempt changes whenever a rollout turns to another revision.
func (u *update) attempt() string {
	retries := 0
	if u.rollout.Retry != nil {
		retries = u.rollout.Retry.Count
	}
	return fmt.Sprintln(u.rollout.Name(), u.rollout.To, retries)
}

// passesProbation watches a complete update, and reports whether it has not failed.
func (u *update) passesProbation() bool {
	if !u.rollout.Probation {
		return true
	}
	if u.hasYetToStart() {
		u.restartProbation()
		return false
	}
	if !u.tolerates(len(u.failing())) {
		u.rollout.Probation = false
		return false
	}
	u.followProbation()
	return true
}

// hasYetToStart reports whether an update was complete only because its nodes were down, and one of them is back.
func (u *update) hasYetToStart() bool {
	if r := u.history.of(u.hash); r == nil || r.Status.Good || len(u.unready) == 0 {
		return false
	}
	hasStarted := func(t *v1.Task) bool { return !t.Status.StartedAt.IsZero() }
	return !slices.ContainsFunc(u.unready, hasStarted) && !slices.ContainsFunc(u.ready, hasStarted)
}

func (u *update) probationTimer() string { return u.svc.Metadata.Name + " probation" }

func (u *update) restartProbation() { u.up.unchangedFor(u.probationTimer(), "", 0, u.now) }

// followProbation ends the probation when update.monitor is over, the tasks are ready, and none has crashed for that
// long. A job that others wait for also has to end.
func (u *update) followProbation() {
	tasks := slices.DeleteFunc(slices.Concat(u.unready, u.ready), u.awaitsNodeOrRoom)
	if len(u.ready) > 0 && len(tasks) == 0 {
		u.restartProbation() // it begins when a node is back
		return
	}
	if r := u.history.of(u.hash); r != nil && !r.Status.Good && len(u.ready) == 0 && !u.result.doubtful {
		u.restartProbation() // it was complete only because its node was down, and has not served yet
	}
	left := time.Duration(*u.how.Monitor) - u.up.unchangedFor(u.probationTimer(), u.attempt(), 0, u.now)
	for _, t := range tasks {
		if e := u.examine(t); !e.Fails && !u.slots.waitsForWriter(t) {
			left = max(left, e.Watch)
		}
	}
	works := u.dependencies.oneShot && slices.ContainsFunc(tasks, func(t *v1.Task) bool { return t.Status.Ready })
	u.rollout.Probation = left > 0 || works
	if left > 0 {
		u.plan.requeueAfter(left)
	}
}
