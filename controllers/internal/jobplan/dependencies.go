package jobplan

import (
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/runtime/control"
)

// DependencyStatus returns status.dependencies of a service, which is empty if there is none.
func DependencyStatus(svc *v1.Service) v1.DependencyStatus {
	if svc.Status.Dependencies == nil {
		return v1.DependencyStatus{}
	}
	return *svc.Status.Dependencies
}

// AwaitedJob says why a dependency on a job is not met, or returns "". The contract of tx has to read Job.
func AwaitedJob(tx *control.Tx, on v1.Dependency) string {
	if on.Job == "" {
		return ""
	}
	j, ok := control.Get[v1.Job](tx, on.Job)
	switch {
	case ok && v1.JobResult(j).Type == "":
		return fmt.Sprintf("waits until job %s has completed", on.Job)
	case on.Optional:
		return ""
	case !ok:
		return fmt.Sprintf("waits for job %s, which does not exist", on.Job)
	case v1.JobResult(j).Type == v1.ConditionFailed:
		return fmt.Sprintf("waits for job %s, which has failed: %s", on.Job, v1.JobResult(j).Message)
	}
	return ""
}

// FirstAwaitedJob returns AwaitedJob for the first dependency that is not met, or "".
func FirstAwaitedJob(tx *control.Tx, all []v1.Dependency) string {
	for _, on := range all {
		if why := AwaitedJob(tx, on); why != "" {
			return why
		}
	}
	return ""
}

// Awaited says for which job, or update of a service, the next task waits, or returns "". That its services are up is
// checked by the node of the task, which cannot tell an old version from a new one.
func Awaited(tx *control.Tx, j *v1.Job) string {
	why := FirstAwaitedJob(tx, j.Spec.DependsOn)
	if why != "" || j.Metadata.Labels[v1.CronJobLabel] != "" { // a scheduled run belongs to no update
		return why
	}
	for _, on := range j.Spec.DependsOn {
		if why := AwaitedMigration(tx, on); why != "" && len(dependencies.Clients(tx, j.Key())) > 0 { // or nothing would run it again
			return why
		}
	}
	for _, on := range v1.OnServices(j.Spec.DependsOn) {
		if s, ok := control.Get[v1.Service](tx, on.Service); ok && isUpdating(tx, s) {
			return fmt.Sprintf("waits for the update of service %s", on.Service)
		}
	}
	return ""
}

func isUpdating(tx *control.Tx, s *v1.Service) bool {
	source := func(key meta.Key) meta.Object { return SourceOf(tx, key) }
	if s.Status.ObservedGeneration != s.Metadata.Generation || !v1.ObservesSources(s, source) {
		return true
	}
	r := s.Status.Rollout
	return r != nil && r.Phase == v1.RolloutProgressing && s.Status.Updated < s.Status.Desired
}

// HasBegun reports whether a container of a task has been started, or is being started.
func HasBegun(t *v1.Task) bool {
	st := &t.Status
	return !st.StartedAt.IsZero() || st.Phase == v1.TaskStarting || st.Reason == v1.ReasonInitializing
}

// IsStuck reports whether a task has not begun, and lacks more than its turn at a volume.
func IsStuck(t *v1.Task) bool {
	if t.Spec.Node == "" {
		return len(t.Status.Pending) > 0
	}
	return !HasBegun(t) && t.Status.Reason != "" && t.Status.Reason != v1.ReasonPrepared
}

// Compete reports whether two templates write the same SingleWriter volume. The contract of tx has to read Volume.
func Compete(tx *control.Tx, a, b *v1.TaskTemplate) bool {
	for m := range a.AllMounts() {
		v, ok := control.Get[v1.Volume](tx, m.Volume)
		if !ok || m.ReadOnly || v.Spec.Access != v1.SingleWriter {
			continue
		}
		if writes, _ := b.MountsVolume(m.Volume); writes {
			return true
		}
	}
	return false
}
