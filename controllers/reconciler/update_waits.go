package reconciler

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// wait is the work of others that has to end before new tasks are created. The zero value waits for nothing.
type wait struct {
	message   string   // for the condition Updated
	services  []string // whose updates go first
	migration *v1.Task
}

func (w wait) blocks() bool { return w.message != "" }

// forMigration adds a running migration, which may be nil.
func (w wait) forMigration(t *v1.Task) wait {
	if t != nil {
		w.message, w.migration = health.DescribeMigrationWait(t), t
	}
	return w
}

// waitToBegin returns what the first tasks of a service wait for.
func (rs *replicas) waitToBegin() (w wait) {
	if len(rs.wanted) == 0 || len(rs.slots.holder) > 0 {
		return wait{}
	}
	if rs.lastCount == 0 { // a service that has run is repaired without regard to other updates
		w = rs.waitForUpdates(rs.plan)
	}
	if w.blocks() {
		return w
	}
	return w.forMigration(rs.slots.awaitedMigration(rs.plan, nil))
}

// waitForUpdates returns the updates of dependencies that go first. An agent holds a task until a dependency meets
// its condition, but cannot tell an old version from a new one.
func (o *observed) waitForUpdates(p *plan) wait {
	awaited := map[string]string{}
	for _, on := range v1.OnServices(o.svc.Spec.DependsOn) {
		if other, ok := o.service(on.Service); ok {
			keepsWaiting := o.hasWaitedFor(on.Service) && !waitsInVain(o.tx, o.svc, other)
			if why := awaitedUpdate(o.tx, on, other, keepsWaiting); why != "" {
				awaited[on.Service] = why
			}
		}
	}
	var reasons []string
	for _, on := range o.svc.Spec.DependsOn {
		if why := awaited[on.Service]; why != "" {
			reasons = append(reasons, why)
		}
	}
	isDown := o.svc.Status.Count > 0 && o.svc.Status.Ready+o.svc.Status.Completed == 0
	if len(reasons) > 0 && isDown {
		p.requeueAfter(recoveryTime) // see waitsInVain
	}
	return wait{message: strings.Join(reasons, "; "), services: meta.SortedKeys(awaited)}
}

// hasWaitedFor reports whether the same template has waited for the update of a service before.
func (o *observed) hasWaitedFor(service string) bool {
	if v1.AwaitedUpdates(o.svc) == "" || o.svc.Status.Image.Template != o.history.hash {
		return false
	}
	return slices.Contains(jobplan.DependencyStatus(o.svc).AwaitedServices, service)
}

// recoveryTime is how long the old tasks of a service may take to serve again after a dependency is back.
const recoveryTime = 2 * time.Minute

// waitsInVain reports whether a service stays down although a dependency serves. Then its old tasks are not worth
// keeping until somebody fixes the dependency's update. A migration is always waited for.
func waitsInVain(tx *control.Tx, svc, dependency *v1.Service) bool {
	hasBeen := func(s *v1.Service, available bool) bool {
		c := s.Status.Conditions.Find(v1.ConditionAvailable)
		return (c.Status == meta.True) == available && tx.Now().Sub(c.TransitionTime) >= recoveryTime
	}
	isDown := !mayServe(tx, svc) && svc.Status.Completed == 0 && svc.Status.Count > 0 && hasBeen(svc, false)
	return isDown && dependency.Status.Completed == 0 && hasBeen(dependency, true)
}

// awaitedUpdate returns why new tasks wait for the update of a dependency, or "". An update that has failed holds
// up only those that have waited for it before: they may need what it was to bring, while later changes are made
// for what runs.
func awaitedUpdate(tx *control.Tx, on v1.Dependency, s *v1.Service, hasWaited bool) string {
	refs, all := referencesOf(tx, s, nil), historyOf(tx, s)
	if refs.missing != "" || s.Status.Count == 0 { // it is not being updated, or has no old tasks
		return ""
	}
	subject := fmt.Sprintf("waits for the update of service %s", on.Service)
	waits := fmt.Sprintf("%s, until that is %s", subject, strings.ToLower(string(on.Condition)))
	if s.Status.ObservedGeneration != s.Metadata.Generation || refs.hashOf(s, &all) != v1.WantedTemplate(s) {
		return waits
	}
	if c := s.Status.Conditions.Find(policy.ConditionMigrating); c.Status == meta.True {
		waits = subject + ", which " + c.Message
	}
	if keepsTemplateForJobs(s) { // its tasks say nothing about the update
		if hasFailedJob(tx, s) && (on.Optional || !hasWaited) {
			return ""
		}
		return waits
	}
	r, tasks := s.Status.Rollout, liveTasksOf(tx, s)
	fresh := slices.DeleteFunc(slices.Clone(tasks), func(t *v1.Task) bool {
		return t.Spec.TemplateHash != s.Status.Image.Template || countOf(t) <= restartUpTo(s.Status.Dependencies)
	})
	failed, hasOld := r != nil && (r.Phase == v1.RolledBack || r.Failed), len(fresh) < len(tasks)
	switch {
	case s.Status.Desired == 0, r == nil && !hasOld, on.Optional && (failed || hasFailed(tx, fresh, on.Condition)):
		return ""
	case failed && hasWaited:
		return subject + ", which has failed; fix that, or restart this service to continue without it"
	case failed && r.Phase == v1.RolledBack && hasOld:
		return fmt.Sprintf("waits until service %s is rolled back", on.Service)
	case failed, r != nil && updateMeets(on.Condition, s, fresh):
		return ""
	case r != nil && r.Phase == v1.RolloutPaused:
		return subject + ", which is paused: " + r.Message
	}
	return waits
}

// updateMeets reports whether the rollout of a service has reached a condition with its new tasks. If it pauses, as
// a canary does, one of them is enough.
func updateMeets(condition v1.DependencyCondition, s *v1.Service, fresh []*v1.Task) bool {
	r, met := s.Status.Rollout, 0
	for _, t := range fresh {
		switch done := t.Status.Phase == v1.TaskComplete; condition {
		case v1.DependsCompleted:
			met += oneIf(done)
		case v1.DependsStarted:
			met += oneIf(done || t.Status.Ready || t.Status.PID != 0)
		default:
			met += oneIf(t.Status.Ready)
		}
	}
	switch {
	case condition == v1.DependsCompleted:
		return met >= s.Status.Desired
	case r.Phase == v1.RolloutPaused:
		return met > 0
	case condition == v1.DependsStarted && met >= s.Status.Desired: // they may need the new dependant to become ready
		return true
	}
	return r.Phase == v1.RolloutComplete || r.Serving == r.Template // until then, connections may go to tasks that are about to stop
}

// keepsTemplateForJobs reports whether a service runs an earlier template until its jobs have completed.
func keepsTemplateForJobs(svc *v1.Service) bool {
	return v1.AwaitedUpdates(svc) != "" && svc.Status.Image.Template != v1.WantedTemplate(svc)
}

func hasFailedJob(tx *control.Tx, svc *v1.Service) bool {
	return slices.ContainsFunc(jobplan.DependencyStatus(svc).AwaitedJobs, func(name string) bool {
		j, ok := control.Get[v1.Job](tx, name)
		return ok && v1.JobResult(j).Type == v1.ConditionFailed
	})
}

// awaitedMigration returns the migration that has to end before new tasks replace those of some slots, or nil.
func (sl *slots) awaitedMigration(p *plan, replaced []slot) *v1.Task {
	isEarlier := func(t *v1.Task) bool { return sl.letsFinish(t) && sl.outdated(t) && !p.removes(t) }
	var running *v1.Task
	switch i := slices.IndexFunc(sl.all, isEarlier); {
	case i >= 0:
		running = sl.all[i]
	case sl.dependencies.oneShot: // the earlier one may have had another name
		running = dependencies.Superseded(sl.tx, sl.dependencies.clients)
	default:
		running = sl.migrationUsing(replaced)
	}
	if running != nil && running.Spec.Service != sl.svc.Metadata.Name { // its end triggers no run of this service
		p.requeueAfter(dependencies.RecheckInterval)
	}
	return running
}

// migrationUsing returns a running migration that depends on the tasks of some slots, as on its database, or nil.
// A task that is not ready is of no use to it, and the update may be the repair that it waits for.
func (sl *slots) migrationUsing(replaced []slot) *v1.Task {
	isBroken := func(s slot) bool { return !sl.isReady(sl.holder[s]) }
	if len(replaced) == 0 || slices.ContainsFunc(replaced, isBroken) {
		return nil
	}
	for _, t := range control.Where[v1.Task](sl.tx, v1.BySource, sl.svc.Key().String()) {
		if policy.IsMigrating(t) && !sl.lost(t) {
			return t
		}
	}
	return nil
}

// waitForJobs plans the slots while a job keeps the service from its update, or from running.
func (rs *replicas) waitForJobs() progress {
	message := rs.jobs.why
	if job := rs.jobs.stoppedFor; job != "" {
		message = fmt.Sprintf("waits until job %s has completed, and is stopped so that its volume is free", job)
		rs.plan.explain(nil, "if the job hangs, deploy it with suspend: true, or remove it from the manifests, "+
			"then run: warrenctl delete job/%s", job)
		for _, s := range rs.wanted {
			rs.stopForJob(rs.slots.leaving, s)
			rs.stopForJob(rs.slots.holder, s)
		}
	} else if rs.jobs.hasEarlier {
		rs.fill()
	}
	return progress{rollout: rs.announceRollout(), wait: wait{message: message}}
}

func (rs *replicas) stopForJob(holders map[slot]*v1.Task, s slot) {
	t, why := holders[s], asked("job %s can write its volume only when it has stopped", rs.jobs.stoppedFor)
	if slices.Contains(rs.jobs.inTheWay, t) && rs.plan.removeTask(t, why) {
		rs.plan.event("StoppedForJob", "%s is stopped: job %s needs its volume", t.Metadata.Name, rs.jobs.stoppedFor)
		delete(holders, s)
	}
}

// announceRollout begins the rollout that waits for a job, or the result of the last one would be taken for its own.
func (want *target) announceRollout() *v1.Rollout {
	was, next := want.svc.Status.Rollout, want.history.of(want.history.wanted)
	if want.jobs.why == "" || next == nil {
		return was
	}
	if was != nil && was.Template == next.Spec.Hash {
		return was
	}
	r := &v1.Rollout{Template: next.Spec.Hash, Revision: next.Spec.Number, Phase: v1.RolloutProgressing}
	if want.options.Strategy == v1.BlueGreen {
		r.Serving = want.hash
	}
	return r
}
