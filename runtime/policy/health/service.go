package health

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// gapTime is how long a service may be without a ready task while its tasks are replaced or restarted without an error.
// With the default delay of a notification, a longer gap is posted within a minute.
const gapTime = 10 * time.Second

func (v *Input) serviceAspects(svc *v1.Service) []Assessment {
	if !svc.Metadata.Deleted.IsZero() {
		return []Assessment{v.assessDeletion(svc)}
	}
	if v1.IsStopped(svc) { // whatever has become of its last update, nothing is expected of it now
		return []Assessment{v.assessRunRequest(svc), v.assessMigration(svc)}
	}
	present := v.assessAvailability(svc)
	var future Assessment
	if present.Health == Healthy {
		present, future = v.assessQuality(svc), v.assessRequirements(svc).in(v1.TopicService)
	}
	update := v.assessUpdate(svc)
	if present.Reason == ReasonUnavailable && update.Failed() && !policy.IsOneShot(svc) {
		update = update.Prefixed("it is down; ") // a notification may have only this topic
	}
	return []Assessment{present, update, AssessPorts(*v, svc), v.assessListening(svc), v.assessMigration(svc), future,
		AssessFences(*v, svc)}
}

// assessRunRequest says whether the last request to stop or start the tasks of a service has been carried out.
func (v *Input) assessRunRequest(svc *v1.Service) Assessment {
	if !v1.HasOpenRunRequest(svc) {
		return Assessment{}
	}
	if v1.IsStopped(svc) {
		return assessed(Progressing, ReasonPending, "its tasks are stopping")
	}
	tasks := v.Tasks(v1.ByService, svc.Metadata.Name)
	if old := FirstDeferring(tasks); old != nil {
		return assessed(Progressing, ReasonWaiting, "%s", DescribeLockWait(v.AwaitedLocker(old)))
	}
	return assessed(Progressing, ReasonPending, "%s", cmp.Or(v.worstTask(svc, tasks).Message, "its tasks are about to start again"))
}

// Serves reports whether a task of a service serves now, with whichever template.
func Serves(v Input, svc *v1.Service) bool {
	tasks := v.Tasks(v1.ByService, svc.Metadata.Name)
	return slices.ContainsFunc(tasks, func(t *v1.Task) bool { return v.Serves(svc, t) })
}

// assessAvailability says whether a service serves, as its clients see it.
func (v *Input) assessAvailability(svc *v1.Service) Assessment {
	st := &svc.Status
	observed := st.ObservedGeneration >= svc.Metadata.Generation
	if observed && st.Desired == 0 || Serves(*v, svc) {
		return Assessment{}
	}
	tasks := v.Tasks(v1.ByService, svc.Metadata.Name)
	a := v.worstTask(svc, tasks)
	if len(tasks) == 0 {
		a = assessed(Progressing, ReasonPending, "%s", cmp.Or(v1.AwaitedUpdates(svc), "its tasks have not been created yet"))
		if other := cmp.Or(v.failedUpdateAwaitedBy(svc), v.outageAwaitedBy(svc)); other != nil {
			a.Health, a.Cause = Failing, other.Key()
		}
	}
	if c := st.Conditions.Find(v1.ConditionUpdated); c.Reason == v1.ReasonSourceMissing {
		a = worse(a, ofCondition(Failing, c))
	}
	a.Since = v.unavailableSince(svc, tasks)
	if other, its := v.missingDependency(svc); its.Health == Failing && !isMachine(a.Cause) {
		a.Health, a.Cause = Failing, other
		a.Message += "; it needs " + name(other) + ", which " + its.Message
	}
	lasts := !a.Since.IsZero() && !v.within(a.Since, gapTime)
	if a.Health == Degraded || lasts && !isFirstStart(svc, tasks) {
		a.Health = Failing
	}
	if a.Health == Failing {
		a.Reason = ReasonUnavailable
	}
	return a.in(v1.TopicService)
}

// failedUpdateAwaitedBy returns a dependency whose update has failed, and for which a service goes on waiting, or nil.
func (v *Input) failedUpdateAwaitedBy(svc *v1.Service) *v1.Service {
	for _, named := range v.awaitedBy(svc) {
		for _, other := range append([]*v1.Service{named}, v.awaitedBy(named)...) { // a migration may wait in turn
			if r := other.Status.Rollout; r != nil && (r.Failed || r.Phase == v1.RolledBack) {
				return other
			}
		}
	}
	return nil
}

// outageAwaitedBy returns a service that is down, and for whose update svc has waited beyond its own deadline, or nil.
// It also looks behind the services that svc names, since one of them may be a migration that waits for a database.
func (v *Input) outageAwaitedBy(svc *v1.Service) *v1.Service {
	awaited, since := v.awaitedBy(svc), v.unavailableSince(svc, nil)
	if len(awaited) == 0 || since.IsZero() || v.within(since, time.Duration(*svc.Spec.EffectiveUpdate().ProgressDeadline)) {
		return nil
	}
	for _, named := range awaited {
		for _, other := range append(v.awaitedBy(named), named) {
			if v.staysDown(other) {
				return other
			}
		}
	}
	return nil
}

// staysDown reports whether the tasks of a service fail to serve, and neither a pull nor a handover explains that.
func (v *Input) staysDown(svc *v1.Service) bool {
	tasks := v.Tasks(v1.ByService, svc.Metadata.Name)
	if Serves(*v, svc) || slices.ContainsFunc(tasks, v1.FetchesImage) {
		return false
	}
	health, since := v.worstTask(svc, tasks).Health, v.unavailableSince(svc, tasks)
	lasts := !since.IsZero() && !v.within(since, startTime)
	return health == Failing || health == Degraded && lasts
}

// awaitedBy returns the services for whose updates svc waits, as far as their status is current.
func (v *Input) awaitedBy(svc *v1.Service) (awaited []*v1.Service) {
	if svc.Status.Dependencies == nil {
		return nil
	}
	for _, name := range svc.Status.Dependencies.AwaitedServices {
		if other := Get[v1.Service](v, name); other != nil && other.Status.ObservedGeneration >= other.Metadata.Generation {
			awaited = append(awaited, other)
		}
	}
	return awaited
}

// unavailableSince returns since when the tasks of a service are not all ready, or zero if that is not recorded yet.
func (v *Input) unavailableSince(svc *v1.Service, tasks []*v1.Task) time.Time {
	if c := svc.Status.Conditions.Find(v1.ConditionAvailable); c.Status == meta.False {
		return c.TransitionTime
	}
	if i := slices.IndexFunc(tasks, v.IsOverdue); i >= 0 { // the task still says that it is ready
		return v.NodeOf(tasks[i]).Status.Conditions.Find(v1.ConditionReady).TransitionTime
	}
	return time.Time{}
}

// isFirstStart reports whether no client can miss a service yet, since it is new or has no clients.
func isFirstStart(svc *v1.Service, tasks []*v1.Task) bool {
	hasRun := func(t *v1.Task) bool { return t.Status.Ready || t.Status.Restarts > 0 }
	available := svc.Status.Conditions.Find(v1.ConditionAvailable)
	neverAvailable := available.TransitionTime.Sub(svc.Metadata.Created) < gapTime && svc.Status.Rollout == nil
	return policy.IsOneShot(svc) || neverAvailable && !slices.ContainsFunc(tasks, hasRun)
}

func isMachine(cause meta.Key) bool {
	return cause.Kind == v1.NodeKind.Name || cause.Kind == v1.VolumeKind.Name
}

// worstTask returns the assessment of the worst task, with its name in the message.
func (v *Input) worstTask(svc *v1.Service, tasks []*v1.Task) (worst Assessment) {
	for _, t := range tasks {
		if a := v.assessTask(svc, t); a.Health > worst.Health {
			worst = a.Prefixed(t.Metadata.Name + " ").because(cmp.Or(a.Cause, t.Key()))
		}
		if worst.Health == Failing {
			break
		}
	}
	return worst
}

// missingDependency returns a service that svc needs and that does not serve, and its state. It looks one step far, so
// that the cost does not grow with the depth of the dependencies.
func (v *Input) missingDependency(svc *v1.Service) (key meta.Key, worst Assessment) {
	names := []string{svc.Spec.NamespaceOwner()}
	for _, on := range svc.Spec.DependsOn {
		if !on.Optional {
			names = append(names, on.Service)
		}
	}
	for _, name := range names {
		other := Get[v1.Service](v, name)
		if other == nil || Serves(*v, other) {
			continue
		}
		a := assessed(Progressing, v1.ReasonDependency, "is not ready yet")
		if policy.IsTurnedOff(other) || v.worstTask(other, v.Tasks(v1.ByService, name)).Health == Failing {
			a = assessed(Failing, v1.ReasonDependency, "is down")
		}
		if a.Health > worst.Health {
			key, worst = other.Key(), a
		}
	}
	return key, worst
}

// OutsideCause returns the node, volume, migration or dependency whose state explains why a task of a service does not serve.
func OutsideCause(v Input, svc *v1.Service, t *v1.Task) (meta.Key, bool) {
	if cause := v.assessTask(svc, t).Cause; isMachine(cause) {
		return cause, true
	}
	if n := v.cordonedHome(t); n != nil {
		return n.Key(), true
	}
	if job := v.undeclaredMigration(svc, t); job != nil {
		return job.Key(), true
	}
	cause, a := v.missingDependency(svc)
	return cause, a.Health != Healthy
}

// cordonedHome returns the only node on which a pending task can run, if that is cordoned. Otherwise it returns nil.
func (v *Input) cordonedHome(t *v1.Task) *v1.Node {
	if t.Spec.Node != "" {
		return nil
	}
	home := v1.RequiredNode(t)
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if x := Get[v1.Volume](v, name); x != nil {
			home = cmp.Or(home, x.Status.Node)
		}
	}
	if n := Get[v1.Node](v, home); n != nil && n.Spec.Unschedulable {
		return n
	}
	return nil
}

// undeclaredMigration returns a job of a service's set that is at work with the image of a task that has started, or
// nil. Many applications wait for their migration by themselves, and their manifests do not say so.
func (v *Input) undeclaredMigration(svc *v1.Service, t *v1.Task) *v1.Job {
	set := svc.Metadata.Labels[v1.SetLabel]
	if set == "" || t.Status.StartedAt.IsZero() || t.Status.Phase.Terminal() {
		return nil
	}
	isAtWork := func(run *v1.Task) bool { return run.Status.PID != 0 && run.Metadata.Deleted.IsZero() }
	for _, job := range ObjectsOf[v1.Job](v) {
		isOwn := job.Metadata.Labels[v1.SetLabel] == set && job.Metadata.Owner.Kind == "" && job.Spec.Image == t.Spec.Image
		if isOwn && slices.ContainsFunc(v.Tasks(v1.ByService, v1.JobService(job.Metadata.Name)), isAtWork) {
			return job
		}
	}
	return nil
}

// assessQuality says how well a service runs that is available.
func (v *Input) assessQuality(svc *v1.Service) Assessment {
	st := &svc.Status
	tasks := v.Tasks(v1.ByService, svc.Metadata.Name)
	if crashes := v.assessCrashes(tasks); crashes.Health != Healthy {
		return crashes
	}
	a := v.worstTask(svc, tasks)
	if len(tasks) < st.Desired {
		a = worse(a, assessed(Progressing, ReasonPending, "not all of its tasks have been created yet"))
	}
	if t, restarts := v.MostRestarted(tasks); restarts >= ManyRestarts {
		a = worse(a, assessed(Degraded, "Restarting", "its tasks keep restarting").because(t.Key()))
	}
	if blocked := v.BlockagesOf(svc, tasks); len(blocked) > 0 && blocked[0].Severity() > 0 {
		node := meta.Key{Kind: v1.NodeKind.Name, Name: blocked[0].Node}
		a = worse(a, assessed(Degraded, "Blocked", "on node %s %s", node.Name, blocked[0].Message).because(node))
	}
	wantsNodes := svc.Spec.Mode == v1.Global && !policy.IsScaledToZero(svc)
	if wantsNodes && st.Desired == 0 && st.ObservedGeneration == svc.Metadata.Generation {
		a = worse(a, assessed(Degraded, "NoNodes", "%s", v.WhyNoTasks(svc)).in(v1.TopicService))
	}
	return a.atMost(Degraded)
}

// assessUpdate returns the outcome of the latest change of a service, as the reconciler has recorded it.
func (v *Input) assessUpdate(svc *v1.Service) (a Assessment) {
	st := &svc.Status
	r := cmp.Or(st.Rollout, &v1.Rollout{Phase: v1.RolloutComplete})
	updated, job := st.Conditions.Find(v1.ConditionUpdated), v.failedJobOf(svc)
	switch {
	case st.ObservedGeneration < svc.Metadata.Generation:
		a = assessed(Progressing, ReasonPending, "its update is starting")
	case updated.Reason == v1.ReasonSourceMissing && st.Desired > 0:
		a = ofCondition(Degraded, updated)
	case r.Phase == v1.RolledBack && svc.Metadata.Annotations[v1.AnnotationAborted] == r.Name():
	case r.Phase == v1.RolledBack:
		a = assessed(Degraded, string(r.Phase), "revision %d was rolled back to revision %d: %s", r.Revision, r.To, r.Message)
	case r.Failed:
		a = assessed(Degraded, ReasonUpdateFailed, "the update to revision %d has stopped: %s", r.Revision, r.Message)
	case job != nil:
		a = assessed(Degraded, ReasonUpdateFailed, "its update %s", updated.Message).because(job.Key())
	case r.Phase == v1.RolloutPaused:
		a = assessed(Paused, string(r.Phase), "%s", r.Message)
	case updated.Reason == v1.ReasonWindow:
		a = assessed(Progressing, ReasonUpdating, "its update %s", updated.Message)
	case st.Updated < st.Desired, r.Phase == v1.RolloutProgressing:
		a = assessed(Progressing, ReasonUpdating, "%d of %d tasks have the current template", st.Updated, st.Desired)
	case r.Retry != nil && r.Probation && st.Ready+st.Completed < st.Desired: // which is no recovery yet
		a = assessed(Progressing, ReasonUpdating, "revision %d is tried again", r.Revision)
	}
	if a.Health == Healthy || a.Reason == ReasonUpdating {
		a = cmp.Or(v.AssessSuspendedJudgement(svc), a)
	}
	if r.Revision > 0 {
		a.Revision = strconv.FormatInt(r.Revision, 10)
	}
	return a.in(v1.TopicRollout).since(updated.TransitionTime)
}

// failedJobOf returns a failed job that keeps a service from being started or updated, or nil.
func (v *Input) failedJobOf(svc *v1.Service) *v1.Job {
	if v1.AwaitedUpdates(svc) == "" || svc.Status.Dependencies == nil {
		return nil
	}
	for _, name := range svc.Status.Dependencies.AwaitedJobs {
		if j := Get[v1.Job](v, name); j != nil && v1.JobResult(j).Type == v1.ConditionFailed {
			return j
		}
	}
	return nil
}

// AssessRollout says whether a service runs what its spec says, on the nodes that are up. It is Healthy if so, and
// Failing if waiting for that is pointless. Secrets and Configs count as far as the snapshot has them.
func AssessRollout(v Input, svc *v1.Service) Assessment {
	st := &svc.Status
	r := cmp.Or(st.Rollout, &v1.Rollout{})
	switch updated := st.Conditions.Find(v1.ConditionUpdated); {
	case v.Stale:
		return StaleView
	case st.ObservedGeneration < svc.Metadata.Generation, !v1.ObservesSources(svc, v.Object):
		return assessed(Progressing, ReasonPending, "its update is starting")
	case v1.IsStopped(svc), v1.HasOpenRunRequest(svc):
		return v.assessRunRequest(svc)
	case updated.Reason == v1.ReasonSourceMissing && st.Desired > 0:
		return ofCondition(Progressing, updated)
	case r.Phase == v1.RolledBack:
		return assessed(Failing, string(r.Phase), "%s", updated.Message).because(svc.Key())
	case r.Failed:
		return assessed(Failing, ReasonUpdateFailed, "%s", r.Message).because(svc.Key())
	case v.failedJobOf(svc) != nil:
		return assessed(Failing, ReasonUpdateFailed, "it %s", updated.Message).because(v.failedJobOf(svc).Key())
	}
	nodes, tasks := v.nodes(), v.Tasks(v1.ByService, svc.Metadata.Name)
	census := nodes.Count(svc, tasks)
	waitsForDisk := slices.ContainsFunc(tasks, func(t *v1.Task) bool {
		return policy.IsCurrent(svc, t) && v1.DiskFaultOf(nodes.ByName[nodes.Awaited(svc, t)]).PreventsTasks()
	})
	tasks = slices.DeleteFunc(tasks, func(t *v1.Task) bool { return !policy.IsCurrent(svc, t) || nodes.Awaited(svc, t) != "" })
	problem := v.firstProblem(svc, tasks)
	progress := assessed(Progressing, ReasonUpdating, "%d of %d tasks run with the new template", census.Running, st.Desired)
	if v1.HasToComplete(svc) {
		progress.Message = st.Conditions.Find(v1.ConditionAvailable).Message
	}
	progress.Message = cmp.Or(problem.Message, v1.AwaitedUpdates(svc), progress.Message)
	progress.Cause = problem.Cause
	// The tasks may be current only because the new template is not in effect yet.
	switching := r.Phase == v1.RolloutProgressing && r.Template != st.Image.Template
	heldBack := switching || v1.AwaitedUpdates(svc) != ""
	delayed := r.Phase == v1.RolloutProgressing && svc.Spec.EffectiveUpdate().Delay > 0
	switch {
	case problem.Health == Failing:
		return problem
	case problem.Health == Healthy && census.RunsWhereItCan(svc) && !heldBack:
		return Assessment{}
	case census.Running == 0 && census.Away >= st.Desired:
		node := meta.Key{Kind: v1.NodeKind.Name, Name: census.Node}
		problem := "is down"
		if n := nodes.ByName[node.Name]; n != nil && n.Status.State != v1.NodeDown {
			problem = Inability(n)
			if IsUnfit(n) {
				problem += ": " + n.Status.DiskFault.Message
			}
		}
		return assessed(Progressing, ReasonNodeDown, "waits for node %s, which %s", node.Name, problem).because(node)
	case r.Phase == v1.RolloutPaused:
		return assessed(Paused, ReasonWaiting, "%s", r.Message)
	case st.Conditions.Find(v1.ConditionUpdated).Reason == v1.ReasonWindow:
		progress.Reason, progress.Message = ReasonWaiting, st.Conditions.Find(v1.ConditionUpdated).Message
	case slices.ContainsFunc(tasks, v1.FetchesImage), problem.Health == Healthy && (delayed || waitsForDisk || OnStandby(svc)):
		progress.Reason = ReasonWaiting
	case v.awaitsEarlierTasks(svc):
		progress.Reason = ReasonWaiting
	}
	return v.withAwaitedStop(progress, svc, tasks)
}

// withAwaitedStop makes the progress of a rollout a wait if an older task may take its time to stop.
func (v *Input) withAwaitedStop(progress Assessment, svc *v1.Service, current []*v1.Task) Assessment {
	old := cmp.Or(FirstDeferring(v.Tasks(v1.ByService, svc.Metadata.Name)), AwaitedStop(*v, current...))
	switch {
	case old == nil:
		return progress
	case DefersStop(old):
		progress.Message = DescribeLockWait(v.AwaitedLocker(old))
	case policy.IsMigrating(old):
		progress.Message = DescribeMigrationWait(old)
	}
	progress.Reason = ReasonWaiting
	return progress
}

// firstProblem returns what keeps the tasks of a change from running well. It is Failing only if one never will.
func (v *Input) firstProblem(svc *v1.Service, tasks []*v1.Task) (problem Assessment) {
	for _, t := range tasks {
		st := &t.Status
		a := Assessment{Health: Progressing, Message: DescribeProblem(t)}
		switch serves := v.Serves(svc, t); {
		case policy.IsGivenUp(svc, t):
			a = v.assessTask(svc, t)
		case serves && (st.Failures == 0 || st.Phase == v1.TaskComplete):
			continue
		case !serves && !st.Ready && v1.TaskProblem(t) == "": // it is only starting
			continue
		case !serves:
			a = v.assessTask(svc, t).atMost(Progressing)
		}
		problem = worse(problem, a.Prefixed(t.Metadata.Name+" ").because(t.Key()))
	}
	return problem
}

// OnStandby reports whether a blue-green update has switched, and keeps the older tasks only for a rollback.
func OnStandby(svc *v1.Service) bool {
	r := svc.Status.Rollout
	return r != nil && r.Phase == v1.RolloutProgressing && r.Serving == r.Template && svc.Spec.EffectiveUpdate().Strategy == v1.BlueGreen
}

// WhyNoTasks says why a service is meant to have no tasks.
func (v *Input) WhyNoTasks(svc *v1.Service) string {
	if v1.IsStopped(svc) {
		return "it is stopped; to start it: warrenctl compose start"
	}
	if svc.Spec.Mode == v1.Global {
		if policy.IsScaledToZero(svc) {
			return "it is stopped; to start it: warrenctl scale service/" + svc.Metadata.Name + "=1"
		}
		if len(svc.Spec.Placement.Constraints) > 0 {
			return "it runs one task on every node that matches " + strings.Join(svc.Spec.Placement.Constraints, " and ") + ", but no node does"
		}
		return "it runs one task on every node, but there are no nodes"
	}
	return "spec.replicas is 0"
}

// IsLost reports whether a task's node is down or gone, so that its status is outdated.
func (v *Input) IsLost(t *v1.Task) bool {
	n := v.NodeOf(t)
	return t.Spec.Node != "" && (n == nil || n.Status.State == v1.NodeDown)
}

// IsOverdue reports whether a task's node is given more time to return, so that its status is outdated.
func (v *Input) IsOverdue(t *v1.Task) bool {
	n := v.NodeOf(t)
	return n != nil && v1.IsOverdue(n)
}

// ReadyReason returns the reason for the state of a task's node, or "".
func (v *Input) ReadyReason(t *v1.Task) string {
	if n := v.NodeOf(t); n != nil {
		return n.Status.Conditions.Find(v1.ConditionReady).Reason
	}
	return ""
}

// Mentions reports whether a sentence has the name of an object as a word.
func Mentions(sentence string, key meta.Key) bool {
	words := strings.FieldsFunc(sentence, func(r rune) bool { return strings.ContainsRune(" /:;,()", r) })
	return slices.Contains(words, key.Unwrap().Name)
}
