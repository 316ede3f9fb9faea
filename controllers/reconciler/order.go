package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
)

// annotationRollback marks a task that a rollback has created, and that is never restarted.
const annotationRollback = "warren.io/made-by-rollback"

// ordering is how the updates of a service follow those of its dependencies. An agent holds a task until a dependency meets its
// condition, but cannot tell an old version from a new one.
type ordering struct {
	// awaited returns why new tasks wait, by the service whose update they wait for. It is a function because only an
	// update needs it. It may be nil.
	awaited func() map[string]string
	// awaitedServices are the services that it has named.
	awaitedServices []string
	jobs            jobWait
	// job is set if other services wait until this one is completed.
	job bool
}

// awaitedJobs returns the services for whose completion a service begins or ceases to wait.
func awaitedJobs(old, new meta.Object) (names []string) {
	was, is := v1.DependenciesOf(old), v1.DependenciesOf(new)
	for _, on := range v1.OnServices(slices.Concat(was, is)) {
		if on.Condition == v1.DependsCompleted && slices.Contains(was, on) != slices.Contains(is, on) {
			names = append(names, on.Service)
		}
	}
	return names
}

// checkOrder finds out what a service waits for, and whether others wait for it.
func (s *dependencies) checkOrder(tx *control.Tx, svc *v1.Service) {
	awaits := func(other *v1.Service) bool {
		return slices.ContainsFunc(other.Spec.DependsOn, func(on v1.Dependency) bool {
			return on.Service == svc.Metadata.Name && on.Condition == v1.DependsCompleted
		})
	}
	s.job = svc.Spec.Restart.Policy != v1.RestartAlways &&
		slices.ContainsFunc(control.Where[v1.Service](tx, v1.BySource, svc.Key().String()), awaits)
	hasWaited := func(service string) bool { // with the same template
		if v1.AwaitedUpdates(svc) == "" || svc.Status.Image.Template != s.history.hash {
			return false
		}
		was := jobplan.DependencyStatus(svc)
		unrecorded := len(was.AwaitedServices)+len(was.AwaitedJobs) == 0 // beside a manager of an earlier release
		return unrecorded || slices.Contains(was.AwaitedServices, service)
	}
	s.awaited = func() map[string]string {
		all := map[string]string{}
		for _, on := range v1.OnServices(svc.Spec.DependsOn) {
			if other, ok := control.Get[v1.Service](tx, on.Service); ok {
				waits := hasWaited(on.Service) && !waitsInVain(tx, svc, other)
				if why := awaitedUpdate(tx, on, other, waits); why != "" {
					all[on.Service] = why
				}
			}
		}
		return all
	}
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

// awaitedUpdate returns why new tasks wait for the update of a dependency, or "". An update that has failed holds up only those that
// have waited for it before: they may need what it was to bring, while later changes are made for what runs.
func awaitedUpdate(tx *control.Tx, on v1.Dependency, s *v1.Service, hasWaited bool) string {
	supply, all := dependenciesOf(tx, s, nil), historyOf(tx, s)
	if supply.missing != "" || s.Status.Count == 0 { // it is not being updated, or has no old tasks
		return ""
	}
	subject := fmt.Sprintf("waits for the update of service %s", on.Service)
	waits := fmt.Sprintf("%s, until that is %s", subject, strings.ToLower(string(on.Condition)))
	if s.Status.ObservedGeneration != s.Metadata.Generation || supply.hashOf(s, &all) != v1.WantedTemplate(s) {
		return waits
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

// updateMeets reports whether the rollout of a service has reached a condition with its new tasks. If it pauses, as a canary does, one
// of them is enough.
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
	case condition == v1.DependsStarted && met >= s.Status.Desired:
		return true
	}
	return r.Phase == v1.RolloutComplete || r.Serving == r.Template // until then, connections may go to tasks that are about to stop
}

func oneIf(is bool) int {
	if is {
		return 1
	}
	return 0
}

// waitsForUpdates reports whether new tasks wait for the update of a dependency, and records that for the status.
func (d *planner) waitsForUpdates() bool {
	if d.awaited == nil {
		return false
	}
	awaited := d.awaited()
	d.awaitedServices = meta.SortedKeys(awaited)
	var reasons []string
	for _, on := range d.svc.Spec.DependsOn {
		if why := awaited[on.Service]; why != "" {
			reasons = append(reasons, why)
		}
	}
	d.held = strings.Join(reasons, "; ")
	if st := &d.svc.Status; d.held != "" && st.Count > 0 && st.Ready+st.Completed == 0 {
		d.requeueAfter(recoveryTime) // see waitsInVain
	}
	return d.held != ""
}

// waitsToBegin reports whether the first tasks of a service wait for the update of a dependency.
func (d *planner) waitsToBegin(wanted []slot) bool {
	return d.status.Count == 0 && len(wanted) > 0 && d.waitsForUpdates()
}

// recordWaits adds to the status what the service waits for.
func (d *planner) recordWaits() {
	if d.jobs.why != "" {
		d.status.Updated = 0
	}
	isEmpty := len(d.awaitedServices)+len(d.jobs.awaited)+len(d.jobs.completed) == 0
	if isEmpty || v1.ManagerLacking(d.nodes, v1.FeatureJobDependencies) != nil {
		return
	}
	st := *cmp.Or(d.status.Dependencies, &v1.DependencyStatus{})
	st.AwaitedServices = d.awaitedServices
	st.AwaitedJobs = d.jobs.awaited
	st.CompletedJobs = d.jobs.completed
	st.StoppedFor = d.jobs.stoppedFor
	d.status.Dependencies = &st
}

// replaceGivenUp replaces the outdated tasks that should run and never will again. That is a repair, which waits for no other update.
func (u *update) replaceGivenUp(most int) {
	for _, s := range u.next {
		if t := u.tasks[s]; most > 0 && t.Status.Phase.Terminal() && t.Spec.Restart.Policy == v1.RestartAlways {
			u.replaceOutdated(s)
			most--
		}
	}
}

// rolledBack reports whether tasks get an earlier template than the one that users want.
func (p *history) rolledBack() bool { return p.hash != p.wanted }

// failedInRollback reports whether a task has failed that a rollback had created, and its template is wanted again. It gets another
// try, since it has run against dependencies that were not taken back yet.
func (d *planner) failedInRollback(t *v1.Task) bool {
	return t.Status.Phase == v1.TaskFailed && t.Metadata.Annotations[annotationRollback] != "" && !d.history.rolledBack()
}

// jobCondition returns the condition Available of a service for whose completion others wait.
func jobCondition(completed, desired int) meta.Condition {
	if completed >= desired {
		return meta.Condition{Type: v1.ConditionAvailable, Status: meta.True, Reason: "AllCompleted", Message: "all tasks have completed"}
	}
	return meta.Condition{Type: v1.ConditionAvailable, Status: meta.False, Reason: v1.ReasonNotCompleted,
		Message: fmt.Sprintf("%d of %d tasks have completed", completed, desired)}
}
