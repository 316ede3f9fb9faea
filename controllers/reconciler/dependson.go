package reconciler

import (
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
)

// relatedServices returns the services that follow a service, and the one whose namespaces it shares.
func relatedServices(s *control.Snapshot, key meta.Key) []string {
	names := servicesUsing(s, key)
	if o, ok := s.Get(key); ok && o.(*v1.Service).Spec.NamespaceOwner() != "" {
		names = append(names, o.(*v1.Service).Spec.NamespaceOwner())
	}
	return names
}

// followersOfTask returns the services that follow the service or job of a task. A task that is gone was marked as deleted before, or has
// changed the status of its service.
func followersOfTask(s *control.Snapshot, key meta.Key) []string {
	o, ok := s.Get(key)
	if !ok {
		return nil
	}
	workload := v1.WorkloadOf(o.(*v1.Task))
	if workload.Kind == v1.JobKind.Name {
		return followersOfJob(s, workload)
	}
	return servicesUsing(s, workload)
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

// liveTasksOf returns the tasks of a service that are not being deleted.
func liveTasksOf(tx *control.Tx, svc *v1.Service) []*v1.Task {
	w := observed{svc: svc, all: control.Where[v1.Task](tx, v1.ByService, svc.Metadata.Name)}
	return w.liveTasks()
}

// dependencyStatus returns status.dependencies of a service whose wanted template has a hash.
func dependencyStatus(tx *control.Tx, svc *v1.Service, hash string) *v1.DependencyStatus {
	var is v1.DependencyStatus
	was := jobplan.DependencyStatus(svc)
	if is.RestartUpTo = was.RestartUpTo; was.RestartOf == hash {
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
		if ok && (isSettled(other) || version == "" && other.Status.Image.Template != "") { // the first version may never become ready
			if version != "" && version != versionOf(other) {
				tx.Event(svc, "Restarting", "its tasks are replaced: service %s, on which it depends, was updated", on.Service)
				if is.RestartUpTo = svc.Status.Count; hasProved(svc, hash) {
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

// isSettled reports whether all tasks of a service have its template, and are ready or have succeeded.
func isSettled(s *v1.Service) bool {
	st := &s.Status
	return st.ObservedGeneration == s.Metadata.Generation && st.Desired > 0 && st.Updated == st.Desired && st.Tasks == st.Desired &&
		st.Ready+st.Completed >= st.Desired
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

// predatesDependency reports whether a task is older than the last update of a dependency with restart.
func (d *planner) predatesDependency(t *v1.Task) bool {
	upTo := restartUpTo(d.status.Dependencies)
	return upTo > 0 && countOf(t) <= upTo
}

// onlyRestarts reports whether the rollout replaces tasks by the same template, which has run well before. If that fails, an earlier
// revision is no remedy.
func (u *update) onlyRestarts() bool {
	return u.status.Dependencies != nil && u.status.Dependencies.RestartOf == u.rollout.Template
}
