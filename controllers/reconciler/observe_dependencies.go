package reconciler

import (
	"cmp"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
)

// dependencyFacts is how a service stands to those that it depends on, and to those that depend on it.
type dependencyFacts struct {
	status *v1.DependencyStatus
	// oneShot is set if other services, the clients, wait until this one is completed.
	oneShot bool
	clients []string
}

func dependenciesOf(tx *control.Tx, stored *v1.Service, d *desired) (deps dependencyFacts) {
	awaits := func(other *v1.Service) bool {
		return slices.ContainsFunc(other.Spec.DependsOn, func(on v1.Dependency) bool {
			return on.Service == stored.Metadata.Name && on.Condition == v1.DependsCompleted
		})
	}
	deps.oneShot = d.svc.Spec.Restart.Policy != v1.RestartAlways &&
		slices.ContainsFunc(control.Where[v1.Service](tx, v1.BySource, stored.Key().String()), awaits)
	if deps.oneShot {
		deps.clients = dependencies.Clients(tx, stored.Key())
	}
	deps.status = dependencyStatus(tx, stored, cmp.Or(d.history.wanted, stored.Status.Image.Template))
	return deps
}

// dependencyStatus returns status.dependencies of a service whose wanted template has a hash.
func dependencyStatus(tx *control.Tx, svc *v1.Service, hash string) *v1.DependencyStatus {
	var is v1.DependencyStatus
	was := jobplan.DependencyStatus(svc)
	is.RestartUpTo = was.RestartUpTo
	if was.RestartOf == hash {
		is.RestartOf = hash
	}
	for _, on := range svc.Spec.DependsOn {
		other, ok := control.Get[v1.Service](tx, on.Service)
		if ok && on.Optional && hasFailed(tx, liveTasksOf(tx, other), on.Condition) {
			is.Failed = append(is.Failed, on.Service)
		}
		if !on.Restart {
			continue
		}
		version := was.Versions[on.Service]
		hasVersion := ok && other.Status.Image.Template != ""
		isFirstVersion := hasVersion && version == "" // which may never become ready
		// Without tasks that run there is nothing to restart, and the next start waits for the update.
		isIdle := hasVersion && !isPaused(other) && (svc.Status.Count == 0 || hasEnded(tx, svc))
		if isFirstVersion || isIdle || ok && isSettled(other) {
			if version != "" && version != versionOf(other) && !isIdle {
				tx.Event(svc, "Restarting", "its tasks are replaced: service %s, on which it depends, was updated", on.Service)
				is.RestartUpTo = svc.Status.Count
				if hasProved(svc, hash) {
					is.RestartOf = hash
				}
			}
			version = versionOf(other)
		}
		if version != "" {
			if is.Versions == nil {
				is.Versions = map[string]string{}
			}
			is.Versions[on.Service] = version
		}
	}
	if is.RestartUpTo == 0 && len(is.Versions)+len(is.Failed) == 0 {
		return nil
	}
	return &is
}

// hasEnded reports whether a Compose service has only tasks that have ended, and that no node is about to start.
func hasEnded(tx *control.Tx, s *v1.Service) bool {
	tasks := liveTasksOf(tx, s)
	return len(tasks) > 0 && !slices.ContainsFunc(tasks, func(t *v1.Task) bool { return !v1.StaysEnded(t) || v1.AwaitsAttempt(t) })
}

func isPaused(s *v1.Service) bool {
	return s.Status.Rollout != nil && s.Status.Rollout.Phase == v1.RolloutPaused
}

// isSettled reports whether all tasks of a service have its template, and are ready or have succeeded.
func isSettled(s *v1.Service) bool {
	st := &s.Status
	isUpdated := st.ObservedGeneration == s.Metadata.Generation && st.Updated == st.Desired && st.Tasks == st.Desired
	return isUpdated && st.Desired > 0 && st.Ready+st.Completed >= st.Desired
}

// versionOf changes with each update of a service, and when it is restarted for a dependency of its own.
func versionOf(s *v1.Service) string {
	return fmt.Sprintf("%s/%d", s.Status.Image.Template, restartUpTo(s.Status.Dependencies))
}

func restartUpTo(s *v1.DependencyStatus) int64 {
	if s == nil {
		return 0
	}
	return s.RestartUpTo
}

// hasProved reports whether the update of a service to a template is over.
func hasProved(svc *v1.Service, hash string) bool {
	r := svc.Status.Rollout
	return r != nil && r.Template == hash && r.Phase == v1.RolloutComplete && !r.Probation
}

// hasFailed reports whether it is no use to wait for the tasks of a service to reach a condition.
func hasFailed(tx *control.Tx, tasks []*v1.Task, condition v1.DependencyCondition) bool {
	failed := func(t *v1.Task) bool {
		switch s := &t.Status; {
		case s.Phase == v1.TaskComplete:
			return condition == v1.DependsReady
		case lacksNode(tx, t):
			return true
		case s.Reason == v1.ReasonNotReady:
			return condition == v1.DependsReady
		default:
			return s.Phase.Terminal() || s.Reason == v1.ReasonCrashLoop || s.Reason == v1.ReasonImagePull
		}
	}
	if condition == v1.DependsCompleted {
		return slices.ContainsFunc(tasks, failed)
	}
	return len(tasks) > 0 && !slices.ContainsFunc(tasks, func(t *v1.Task) bool { return !failed(t) })
}

// lacksNode reports whether no node can run a task, or its node is down.
func lacksNode(tx *control.Tx, t *v1.Task) bool {
	if t.Spec.Node == "" {
		return len(t.Status.Pending) > 0 && !v1.WaitsForPredecessor(t)
	}
	n, ok := control.Get[v1.Node](tx, t.Spec.Node)
	return !ok || n.Status.State == v1.NodeDown
}

// jobWait is how a service stands to the jobs that it depends on. Nodes know nothing of it: a task that exists may
// start.
type jobWait struct {
	awaited, completed []string // for the status
	// why says for which job the wanted template waits, or is "".
	why string
	// undone is a job that has to run again before a task starts, or "".
	undone string
	// hasEarlier is set if an earlier template fills the slots meanwhile.
	hasEarlier bool
	// stoppedFor is the job that has a volume of the service, or "". inTheWay are the tasks that write that volume.
	stoppedFor string
	inTheWay   []*v1.Task
}

func (w *jobWait) blocks() bool { return w.stoppedFor != "" || w.why != "" }

// awaitingJobs returns what is desired in view of the service's jobs. Until these have completed, that is the
// template that it has run so far, also for tasks that replace lost ones.
func (d desired) awaitingJobs(tx *control.Tx) desired {
	jobs := d.findJobs(tx, d.svc)
	switch status := &d.svc.Status; {
	case d.refs.missing != "": // that is reported instead
		jobs.why = ""
	case status.Count > 0: // a new service has no template to keep, and no volume to lend
		if d.history.hash == status.Image.Template || d.history.rolledBack() { // only updates wait
			jobs.why = ""
		}
		if jobs.why != "" {
			d, jobs.hasEarlier = d.keepingTemplate(tx)
			if d.history.predatesJob(d.history.hash, jobs.undone) {
				jobs.undone = ""
			}
			jobs.spareHalfMigratedData(tx, d.svc)
		}
		jobs.lendVolumes(tx, d.svc, d.refs.exclusive)
	}
	d.jobs = jobs
	return d
}

// findJobs sorts the jobs of a service into awaited and completed ones.
func (d *desired) findJobs(tx *control.Tx, svc *v1.Service) (wait jobWait) {
	r := d.history.of(d.history.wanted)
	proven := r != nil && r.Status.Good
	for _, on := range svc.Spec.DependsOn {
		if on.Job == "" {
			continue
		}
		if d.lacksWorkOf(tx, on.Job) {
			wait.undone = cmp.Or(wait.undone, on.Job)
		} else if hasCompleted(tx, svc, on.Job) {
			wait.completed = append(wait.completed, on.Job)
			continue
		}
		on.Optional = on.Optional || proven // no failed or missing job blocks the way back
		wait.why = cmp.Or(wait.why, jobplan.AwaitedMigration(tx, on))
		wait.await(tx, on)
	}
	if !jobplan.IsRunnable(tx, wait.undone, wait.awaited) {
		wait.undone = ""
	}
	return wait
}

func hasCompleted(tx *control.Tx, svc *v1.Service, job string) bool {
	if j, ok := control.Get[v1.Job](tx, job); ok {
		return v1.JobResult(j).Type == v1.ConditionComplete
	}
	return slices.Contains(jobplan.DependencyStatus(svc).CompletedJobs, job)
}

// await adds a job, and those that it waits for.
func (w *jobWait) await(tx *control.Tx, on v1.Dependency) {
	if slices.Contains(w.awaited, on.Job) || jobplan.AwaitedMigration(tx, on) == "" {
		return
	}
	w.awaited = append(w.awaited, on.Job)
	if j, ok := control.Get[v1.Job](tx, on.Job); ok {
		for _, next := range j.Spec.DependsOn {
			w.await(tx, next)
		}
	}
}

// keepingTemplate returns the template that a service has run, and whether tasks can be made of it.
func (d desired) keepingTemplate(tx *control.Tx) (desired, bool) {
	d.history.hash = d.svc.Status.Image.Template
	r := d.history.of(d.history.hash)
	if r == nil {
		return d, false
	}
	earlier := meta.CloneOf(d.svc)
	r.Spec.Restore(earlier)
	refs := referencesOf(tx, earlier, r)
	if refs.missing != "" {
		return d, false
	}
	refs.inputs = d.refs.inputs
	return desired{svc: earlier, refs: refs, history: d.history, trial: trial{all: d.trial.all, undoing: d.trial.undoing}}, true
}

// spareHalfMigratedData keeps the earlier template from filling the slots if a job has failed without a way back.
func (w *jobWait) spareHalfMigratedData(tx *control.Tx, svc *v1.Service) {
	judge := rollback.Judge{Tx: tx}
	for _, name := range w.awaited {
		if j, ok := control.Get[v1.Job](tx, name); ok && judge.IsHalfMigrated(svc, j) {
			w.hasEarlier = false
			w.why += "; the earlier version does not start, because there is no snapshot from before job " + name +
				"; to start it on the present data, set update.failureAction: Rollback"
			return
		}
	}
}

// lendVolumes decides whether the service stops for a job that writes one of its SingleWriter volumes. It stops
// when the task of the job lacks nothing else, and stays stopped for as long as one of its jobs advances.
func (w *jobWait) lendVolumes(tx *control.Tx, svc *v1.Service, exclusive []string) {
	stopped := jobplan.DependencyStatus(svc).StoppedFor != ""
	for _, name := range w.awaited {
		j, ok := control.Get[v1.Job](tx, name)
		if !ok || j.Status.Finished() || !j.Metadata.Deleted.IsZero() {
			continue
		}
		tasks := uncountedTasks(tx, j)
		isDue := slices.ContainsFunc(tasks, func(t *v1.Task) bool { return claimsVolumes(tx, t) })
		if isDue && writesAny(&j.Spec.TaskTemplate, exclusive) {
			w.stoppedFor = name
			for _, t := range liveTasksOf(tx, svc) {
				if !t.Status.Phase.Terminal() && jobplan.Compete(tx, &j.Spec.TaskTemplate, &t.Spec.TaskTemplate) {
					w.inTheWay = append(w.inTheWay, t)
				}
			}
		} else if stopped && advances(tx, j, tasks) {
			w.stoppedFor = cmp.Or(w.stoppedFor, name)
		}
	}
}

func uncountedTasks(tx *control.Tx, j *v1.Job) (tasks []*v1.Task) {
	for _, number := range j.Status.Uncounted {
		if t, ok := control.Get[v1.Task](tx, v1.JobTaskName(j.Metadata.Name, number)); ok {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// claimsVolumes reports whether the task of a job is at work, or would be if it had its volumes.
func claimsVolumes(tx *control.Tx, t *v1.Task) bool {
	if t.Status.Phase.Terminal() || t.Spec.Stop != "" {
		return false
	}
	return jobplan.HasBegun(t) || t.Status.Reason == v1.ReasonPrepared && !lacksNode(tx, t)
}

// advances reports whether an unfinished job is at work, or about to be.
func advances(tx *control.Tx, j *v1.Job, tasks []*v1.Task) bool {
	if len(tasks) > 0 {
		return slices.ContainsFunc(tasks, func(t *v1.Task) bool { return !jobplan.IsStuck(t) && !lacksNode(tx, t) })
	}
	if j.Spec.Suspend || *j.Spec.Parallelism == 0 || !j.Status.RetryAt.IsZero() {
		return false
	}
	blocked := j.Status.Conditions.Find(v1.ConditionJobBlocked)
	if blocked.Status == meta.True && blocked.Reason != v1.ReasonDependency {
		return false
	}
	return jobplan.Awaited(tx, j) == "" // its condition lags behind the end of the job before it
}
