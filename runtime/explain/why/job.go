package why

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) job(j *v1.Job) {
	st, result := &j.Status, v1.JobResult(j)
	tasks := s.Tasks(v1.ByService, v1.JobService(j.Metadata.Name))
	slices.SortFunc(tasks, func(a, b *v1.Task) int { return b.Spec.Slot - a.Spec.Slot })
	open := slices.DeleteFunc(slices.Clone(tasks), func(t *v1.Task) bool {
		isAbandoned := !t.Metadata.Deleted.IsZero() && !slices.Contains(st.Uncounted, t.Spec.Slot) // it stays until its node is back
		return t.Status.Phase.Terminal() || isAbandoned
	})
	var failed *v1.Task // the newest
	if i := slices.IndexFunc(tasks, func(t *v1.Task) bool { return t.Status.Phase.Terminal() && t.Status.Phase != v1.TaskComplete }); i >= 0 {
		failed = tasks[i]
	}
	switch ill, target := s.notReady(open), st.Conditions.Find(v1.ConditionFailureTarget); {
	case !j.Metadata.Deleted.IsZero():
		s.setCause("has been pending deletion for %s", v1.Age(j.Metadata.Deleted, s.Now))
	case result.Type == v1.ConditionComplete:
		s.setCause("completed %s: %s", s.ago(result.TransitionTime), result.Message)
		s.addLostWrites(tasks...)
		failed = nil
	case result.Type == v1.ConditionFailed:
		s.setCause("failed %s: %s", s.ago(result.TransitionTime), result.Message)
		if st.FailedRun != "" {
			s.addDetail("it will not run again unless it is corrected, or deleted and reapplied")
		} else {
			s.addDetail("it will not run again unless it is deleted and reapplied")
		}
	case st.ObservedGeneration < j.Metadata.Generation:
		s.setCause("was changed and its controller has not processed it yet: is there a leader? (warrenctl get nodes)")
	case target.Status == meta.True:
		s.setCause("will fail once its tasks have stopped: %s", target.Message)
	case j.Spec.Suspend:
		s.setCause("is suspended: spec.suspend is true")
	case health.CannotCreateTask(j):
		s.setCause("cannot create a task: %s", st.Conditions.Find(v1.ConditionJobBlocked).Message)
	case len(ill) > 0:
		s.setCause("has %d of %s: %s %s%s", st.Succeeded, count(j.Spec.Wanted(), "completion"), ill[0].Metadata.Name, s.describeTask(ill[0]), others(len(ill)-1))
		if svc := s.competingWriter(j); svc != nil {
			s.addDetail("service %s does not yield its volume to this job: add the job to its dependsOn, "+
				"or mount the volume with readOnly: true if the job only reads", svc.Metadata.Name)
		}
		if failed == nil { // it is restarted in place
			s.addLogLines(ill[0])
		}
		s.addNextCommand(ill[0])
	case len(open) > 0:
		s.setCauseUpTo(health.Progressing, "is running, and has %d of %s: %s %s%s", st.Succeeded, count(j.Spec.Wanted(), "completion"), open[0].Metadata.Name,
			s.describeTask(open[0]), others(len(open)-1))
	case *j.Spec.Parallelism == 0:
		s.setCause("has no tasks: spec.parallelism is 0")
	default:
		s.setCause("is waiting to retry after %s; spec.backoffLimit is %d", count(st.Failed, "failed attempt"), *j.Spec.BackoffLimit)
	}
	if failed != nil {
		s.addDetail("%s %s", failed.Metadata.Name, s.describeTask(failed))
		s.addLogLines(failed)
		s.addCommand("warrenctl logs job/%s --tail 20", j.Metadata.Name)
		s.addPrivilegeHint(failed)
	} else {
		s.addPrivilegeHint(open...)
	}
	s.addExplanations(s.key)
	s.events(s.changes())
}

// competingWriter returns a service that writes a SingleWriter volume of a job and does not depend on it, or nil.
func (s *explainer) competingWriter(j *v1.Job) *v1.Service {
	isJob := func(on v1.Dependency) bool { return on.Key() == j.Key() }
	jobWrites := j.Spec.Volumes()
	for _, svc := range health.ObjectsOf[v1.Service](&s.Input) {
		if svc.Status.Tasks == 0 || slices.ContainsFunc(svc.Spec.DependsOn, isJob) {
			continue
		}
		for name, writes := range svc.Spec.Volumes() {
			volume := health.Get[v1.Volume](&s.Input, name)
			exclusive := volume != nil && volume.Spec.Access == v1.SingleWriter
			if exclusive && writes && jobWrites[name] {
				return svc
			}
		}
	}
	return nil
}
